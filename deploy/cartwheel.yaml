# Settings of this machine's Cartwheel node. It does not start before you have filled in the empty ones.
# "cartwheel config example" prints all settings, and "cartwheel config check FILE" names mistakes.

# The node's name, as in its certificate. It can never change.
name:

# This machine's addresses for clients and for the other nodes, such as 10.0.0.1:8098 and 10.0.0.1:8099.
http:
peer:

# The peer addresses of the nodes, such as [10.0.0.1:8099, 10.0.0.2:8099, 10.0.0.3:8099].
join:

# Members of the first ring. They keep this line: without it a node on an empty disk may form a cluster of its own.
# Take it out on a node that joins a running cluster, or replaces a member.
expect: 3

# This node's directory from "cartwheel certs init". It turns on TLS and tokens.
certs: /etc/cartwheel/certs

data: /var/lib/cartwheel
