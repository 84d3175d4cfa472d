- name: Stop on all nodes if one fails
  any_errors_fatal: true
  block:
    - name: Check that the cluster can fail over
      ansible.builtin.assert:
        that: groups[ipvs_ha_group] | length != 2 or ipvs_ha_pair | bool
        fail_msg: Two nodes need ipvs_ha_pair, or a third node.
        quiet: true
      run_once: true

    - name: Check the types of the variables
      ansible.builtin.assert:
        that: ipvs_ha_config is mapping and ipvs_ha_director_config is mapping and ipvs_ha_host_config is mapping
        fail_msg: ipvs_ha_config, ipvs_ha_director_config and ipvs_ha_host_config must be mappings with keys of the configuration, or {}.
        quiet: true

    - name: Install
      ansible.builtin.import_tasks: install.yaml
      when: ipvs_ha_package is truthy

    - name: Validate
      ansible.builtin.import_tasks: validate.yaml

    - name: Deploy
      ansible.builtin.import_tasks: deploy.yaml
      environment:
        IPVS_HA_API: "unix://{{ _ipvs_ha_wanted.api.socket | default('/run/ipvs-ha/api.sock') }}"
