"""The hardware address of the tests' bridges."""

#: Without an address of its own, a bridge takes the lowest of its ports' random ones. That changes
#: when a machine or container comes or goes, which cuts the others off until they repeat their ARP.
BRIDGE_MAC = "02:00:00:00:00:01"
