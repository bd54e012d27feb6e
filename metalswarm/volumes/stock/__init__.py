"""The copies of volumes on the hosts: their census, and commands that change or transfer them."""
