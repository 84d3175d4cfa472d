# The inventory's group with all nodes of the cluster. They reach each other by their names, or by ipvs_ha_address.
ipvs_ha_group: ipvs_ha

# The arguments of ipvs-ha setup, which supplies the basic keys.
ipvs_ha_cluster: lb
ipvs_ha_pair: false
ipvs_ha_witness: false
ipvs_ha_flags: []

# Any keys of the configuration. They are merged in this order; a list replaces an earlier one.
ipvs_ha_config: {}
ipvs_ha_director_config: {}
ipvs_ha_host_config: {}

# Files on the control node. An empty package or table is left to you. The table may also be a mapping.
ipvs_ha_package: ipvs-ha.deb # or ipvs-ha.rpm
ipvs_ha_secret_file: secret
ipvs_ha_table: table.yaml
# The file with the public key of a signed rpm. With it, or under dnf's localpkg_gpgcheck, an unsigned rpm is refused.
ipvs_ha_rpm_key: ""
# More flags of ipvs-ha apply, such as [--allow-deletes, 10] to delete services that have clients.
ipvs_ha_apply_flags: []

# Accept another secret or other arguments of setup, and replace a configuration that was edited on the node.
ipvs_ha_force: false
