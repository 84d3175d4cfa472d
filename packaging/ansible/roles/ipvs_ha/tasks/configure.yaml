# All hosts include this file for each node, because only then does Ansible keep the order.
- name: Configure one node
  when: inventory_hostname == _ipvs_ha_node
  any_errors_fatal: true
  vars:
    _ipvs_ha_owner: "{{ 'ipvs-ha' if _ipvs_ha_needs_restart else 'root' }}"
  block:
    # The inventory may have passwords, and both the new file and the saved one begin with the mode of this one.
    # An agent of the previous version is not in the group yet, so it reads as the owner.
    - name: Make the configuration private on {{ _ipvs_ha_node }}
      ansible.builtin.file:
        path: "{{ _ipvs_ha_file }}"
        owner: "{{ _ipvs_ha_owner }}"
        group: ipvs-ha-config
        mode: "0640"
      when: _ipvs_ha_old_text is truthy

    - name: Write the configuration of {{ _ipvs_ha_node }}
      ansible.builtin.copy:
        content: "{{ _ipvs_ha_text }}"
        dest: "{{ _ipvs_ha_file }}"
        owner: "{{ _ipvs_ha_owner }}"
        group: ipvs-ha-config
        mode: "0640"
        backup: "{{ ipvs_ha_force | bool }}"
      register: _ipvs_ha_written

    - name: Start the checker of {{ _ipvs_ha_node }}
      ansible.builtin.systemd:
        name: ipvs-ha-checker
        enabled: true
        state: started
      when: _ipvs_ha_has_commands | bool

    - name: Reload {{ _ipvs_ha_node }}
      ansible.builtin.command: ipvs-ha reload -o json --config {{ _ipvs_ha_file }}
      register: _ipvs_ha_reload
      when:
        - _ipvs_ha_runs and not ansible_check_mode
        - >-
          _ipvs_ha_written is changed or _ipvs_ha_secrets.rc != 0 or not _ipvs_ha_self
          or _ipvs_ha_self.faults | selectattr('code', 'in', ['config-changed', 'config-invalid', 'restart-needed', 'restart-fails']) | list is truthy
      changed_when: _ipvs_ha_reload.rc == 0 and (_ipvs_ha_reload.stdout | from_json).changed is truthy
      failed_when: false

    # The next restart would otherwise apply what the agent has refused.
    - name: Put back the configuration of {{ _ipvs_ha_node }}
      ansible.builtin.copy:
        content: "{{ _ipvs_ha_old_text }}"
        dest: "{{ _ipvs_ha_file }}"
        mode: "0640"
      when: _ipvs_ha_reload.rc | default(0) != 0 and _ipvs_ha_old_text is truthy

    - name: Report why the reload has failed
      ansible.builtin.fail:
        msg: "{{ _ipvs_ha_reload.stderr_lines + _ipvs_ha_reload.stdout_lines }}"
      when: _ipvs_ha_reload.rc | default(0) != 0

    - name: Note whether the reload was enough
      ansible.builtin.set_fact:
        _ipvs_ha_needs_restart: "{{ _ipvs_ha_needs_restart or (_ipvs_ha_reload.stdout | from_json).restart is truthy }}"
      when: _ipvs_ha_reload is not skipped
