# The agents say what is not in effect yet, so a run completes what an interrupted one has left.
- name: See whether the agent runs
  ansible.builtin.systemd:
    name: ipvs-ha
    enabled: true
  register: _ipvs_ha_unit

- name: Ask the agent for its state
  ansible.builtin.command: ipvs-ha status -o json
  register: _ipvs_ha_before
  when: _ipvs_ha_unit.status.ActiveState == 'active'
  changed_when: false
  failed_when: false
  check_mode: false

# The package leaves the old agent running if it finds no moment for a restart, or if the upgrade skips a release.
- name: Ask for the installed version
  ansible.builtin.command: ipvs-ha version
  register: _ipvs_ha_installed
  when: _ipvs_ha_unit.status.ActiveState == 'active'
  changed_when: false
  check_mode: false

# The active director reloads first, or a standby could rank higher for a moment. Only a primary is removed there last.
- name: Choose the order of the nodes
  ansible.builtin.set_fact:
    _ipvs_ha_runs: "{{ _ipvs_ha_unit.status.ActiveState == 'active' }}"
    _ipvs_ha_rank: "{{ 1 if _ipvs_ha_self.state | default('') != 'active' else 2 if 'primary' in _ipvs_ha_self and not _ipvs_ha_has_primary | bool else 0 }}"
    _ipvs_ha_needs_restart: "{{ 'version' in _ipvs_ha_self and _ipvs_ha_self.version not in _ipvs_ha_installed.stdout.split() }}"

- name: Write the secret
  ansible.builtin.copy:
    content: "{{ lookup('file', ipvs_ha_secret_file) }}\n"
    dest: "{{ _ipvs_ha_secret }}"
    owner: ipvs-ha
    mode: "0600"
    backup: "{{ _ipvs_ha_secrets.rc == 1 }}"
  diff: false
  no_log: true

- name: Configure one node at a time
  ansible.builtin.include_tasks: configure.yaml
  loop: "{{ _ipvs_ha_order }}"
  loop_control: {loop_var: _ipvs_ha_node}

- name: Start the agent
  ansible.builtin.systemd:
    name: ipvs-ha
    state: started
  when: not _ipvs_ha_runs

# With throttle, the other nodes would go on after a failure.
- name: Restart one node at a time
  ansible.builtin.include_tasks: restart.yaml
  loop: "{{ _ipvs_ha_order | reverse | list }}"
  loop_control: {loop_var: _ipvs_ha_node}

- name: Take the configuration away from the restarted agent's user
  ansible.builtin.file:
    path: "{{ _ipvs_ha_file }}"
    owner: root
  when: _ipvs_ha_needs_restart and not ansible_check_mode

- name: Wait for the cluster, and compare the table
  ansible.builtin.command: ipvs-ha plan --exit-code -f {{ _ipvs_ha_table }}
  register: _ipvs_ha_plan
  when: ipvs_ha_table is truthy and (_ipvs_ha_runs or not ansible_check_mode)
  until: _ipvs_ha_plan.rc in [0, 7]
  retries: 10
  delay: 3
  changed_when: ansible_check_mode and _ipvs_ha_plan.rc == 7
  failed_when: _ipvs_ha_plan.rc not in [0, 7]
  check_mode: false
  run_once: true

- name: Apply the table
  ansible.builtin.command:
    argv: "{{ ['ipvs-ha', 'apply', '--yes', '--message', 'Ansible', '-f', _ipvs_ha_table] + ipvs_ha_apply_flags }}"
  when: _ipvs_ha_plan.rc | default(0) == 7
  changed_when: true
  run_once: true

- name: Delete the copy of the table
  ansible.builtin.file:
    path: "{{ _ipvs_ha_table }}"
    state: absent
  changed_when: false
  check_mode: false
  diff: false
  run_once: true

- name: Check the cluster
  ansible.builtin.import_tasks: check.yaml
  when: not ansible_check_mode
