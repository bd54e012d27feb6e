from metalswarm.commands.discover.identify import machine_of


def test_the_usb_link_to_the_bmc_is_no_card_of_the_server():
    link = {"HostInterface": {"@odata.id": "/redfish/v1/Managers/1/HostInterfaces/1"}}
    cards = [{"MACAddress": "BE:3A:F2:B6:05:9F", "Links": link}, {"MACAddress": "3C:EC:EF:00:00:01", "Links": {}}]
    assert machine_of({}, {}, {}, cards, []).macs == ("3c:ec:ef:00:00:01",)
