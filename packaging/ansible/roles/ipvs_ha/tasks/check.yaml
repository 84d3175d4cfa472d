# No wait ends a planned fault, such as a drained service that refuses its clients.
- name: Wait until only planned faults need attention
  ansible.builtin.command: ipvs-ha status --check -o json
  register: _ipvs_ha_after
  until: _ipvs_ha_is_settled | bool
  retries: "{{ _ipvs_ha_check_retries | default(10) }}"
  delay: 3
  changed_when: false
  failed_when: not _ipvs_ha_is_settled | bool
  run_once: true

- name: Show the planned faults
  ansible.builtin.debug:
    msg: "{{ _ipvs_ha_after.stdout | from_json }}"
  when: _ipvs_ha_after.rc != 0
  run_once: true
