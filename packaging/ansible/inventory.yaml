# Two directors. For three nodes, add a host and remove ipvs_ha_pair.
ipvs_ha:
  hosts:
    # The nodes reach each other by these names, or by a host's ipvs_ha_address.
    lb1:
    lb2:
    # lb3: {ipvs_ha_witness: true}
  vars:
    # Or a user who may use sudo.
    ansible_user: root
    ipvs_ha_cluster: lb
    # If the two lose all contact, both may serve: see docs/pairs.md.
    ipvs_ha_pair: true
    # More flags of ipvs-ha setup, such as [--track, process=haproxy].
    ipvs_ha_flags: []
    # Any keys of the configuration: for all nodes, such as {cluster: {profile: fast}},
    ipvs_ha_config: {}
    # and for the directors only, such as {track: [{unit: haproxy.service, at_once: true, on_crash: move}]}.
    ipvs_ha_director_config: {}
    # Files on the control node, next to the playbook.
    ipvs_ha_package: ipvs-ha.deb # or ipvs-ha.rpm
    ipvs_ha_secret_file: secret
    ipvs_ha_table: table.yaml
