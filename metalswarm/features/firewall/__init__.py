"""The feature `firewall`: one nftables table that follows from the configuration."""
