# turn waits until the other nodes are healthy, and moves the VIPs away first.
- name: Restart {{ _ipvs_ha_node }}
  ansible.builtin.command: ipvs-ha turn -- systemctl restart ipvs-ha
  when: inventory_hostname == _ipvs_ha_node and _ipvs_ha_needs_restart
  changed_when: true
  any_errors_fatal: true
