# Configuration of the Cartwheel node on this machine. Fill in the empty settings before you start the node.
# "cartwheel config example" lists all settings, and "cartwheel config check FILE" validates this file.

# The node's name, which must match its certificate. It cannot be changed later.
name:

# The addresses on which the node listens for clients and for other nodes, such as 10.0.0.1:8098 and 10.0.0.1:8099.
http:
peer:

# The peer addresses of the seed nodes, such as [10.0.0.1:8099, 10.0.0.2:8099, 10.0.0.3:8099].
join:

# The number of nodes that bootstrap the cluster. Keep this line on those nodes, so that a node with an empty disk cannot
# bootstrap a separate cluster. Remove it on a node that joins an existing cluster or replaces a member.
expect: 3

# The directory that "cartwheel certs init" created for this node. This setting turns on TLS and tokens.
certs: /etc/cartwheel/certs

data: /var/lib/cartwheel
