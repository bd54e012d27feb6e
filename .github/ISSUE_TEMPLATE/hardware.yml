name: Hardware report
description: A server or BMC that fails with Metalswarm, or one that works
body:
  - type: input
    attributes:
      label: Server model and BMC firmware version
    validations:
      required: true
  - type: input
    attributes:
      label: Metalswarm version
      description: Output of `metalswarm --version`
    validations:
      required: true
  - type: textarea
    attributes:
      label: Command, its output, and the result that you expected
  - type: textarea
    attributes:
      label: Recording of the BMC
      description: |
        A recording lets us test against your BMC. These commands need no stack, and change nothing on the BMC:

        ```sh
        read -rs METALSWARM_BMC_DEFAULT && export METALSWARM_BMC_DEFAULT # type user:password
        metalswarm doctor --record bmc.json 10.9.1.11
        ```

        Use your BMC's address. For a problem with IPMI, add `--redfish-port 0`.
        Credentials, serial numbers and addresses are removed. Read the file anyway, then attach it here.
  - type: checkboxes
    attributes:
      label: Use in tests
      options:
        - label: The recording may be added to `tests/recorded`, under the project's license.
