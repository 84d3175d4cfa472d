# Works out each node's configuration and checks it. Nothing here touches a file that an agent reads.
- name: Copy the table # in a variable, Ansible would rewrite JSON
  ansible.builtin.copy:
    src: "{{ omit if ipvs_ha_table is mapping else ipvs_ha_table }}"
    content: "{{ ipvs_ha_table | to_json | from_json | to_nice_yaml if ipvs_ha_table is mapping else omit }}"
    dest: "{{ _ipvs_ha_table }}"
    mode: "0600"
  when: ipvs_ha_table is truthy
  changed_when: false
  check_mode: false
  diff: false
  run_once: true

- name: Validate the table
  ansible.builtin.command: ipvs-ha validate --kind table -f {{ _ipvs_ha_table }}
  when: ipvs_ha_table is truthy
  changed_when: false
  check_mode: false
  run_once: true

- name: Read the present configuration
  ansible.builtin.slurp:
    src: "{{ _ipvs_ha_file }}"
  register: _ipvs_ha_found
  failed_when: false

- name: Work on drafts
  check_mode: false
  diff: false
  block:
    # Of several addresses, setup keeps the one that the node has used so far. It keeps no key, or a removed variable would stay.
    - name: Begin with the present configuration
      ansible.builtin.command: install -D -m 600 {{ _ipvs_ha_file }} {{ _ipvs_ha_drafts }}/config.yaml
      when: _ipvs_ha_old_text is truthy
      changed_when: false

    - name: Let setup draft the basic keys and the secret
      ansible.builtin.command:
        argv: "{{ ['ipvs-ha', 'setup', '--config', _ipvs_ha_drafts + '/config.yaml', '--force', '--keep=false', '--secret-file', '-'] + _ipvs_ha_arguments }}"
        stdin: "{{ lookup('file', ipvs_ha_secret_file) }}"
      register: _ipvs_ha_setup
      changed_when: false
      failed_when: false
      no_log: true

    # no_log hides errors too. With --secret-file, the output of setup never has the secret.
    - name: Report why setup has failed
      ansible.builtin.fail:
        msg: "{{ _ipvs_ha_setup.stderr_lines | default(_ipvs_ha_setup.msg, true) }}"
      when: _ipvs_ha_setup.rc != 0

    - name: Read the draft
      ansible.builtin.slurp:
        src: "{{ _ipvs_ha_drafts }}/config.yaml"
      register: _ipvs_ha_draft

    # The way through JSON decrypts values of ansible-vault.
    - name: Add the keys of the inventory
      ansible.builtin.set_fact:
        _ipvs_ha_wanted: "{{ _ipvs_ha_merged | to_json(vault_to_text=true) | from_json }}"

    - name: Validate the configuration
      ansible.builtin.copy:
        content: "{{ _ipvs_ha_wanted | combine({'cluster': {'secret_file': _ipvs_ha_drafts + '/secret'}}, recursive=true) | to_nice_yaml(indent=2) }}"
        dest: "{{ _ipvs_ha_drafts }}/config.yaml"
        mode: "0600"
        validate: ipvs-ha agent --check --config %s
      changed_when: false

    # The status is 1 for another secret, and 2 for none.
    - name: Compare the secret
      ansible.builtin.command: diff --brief --ignore-all-space --ignore-blank-lines {{ _ipvs_ha_drafts }}/secret {{ _ipvs_ha_secret }}
      register: _ipvs_ha_secrets
      changed_when: false
      failed_when: false
  always:
    - name: Delete the drafts
      ansible.builtin.file:
        path: "{{ _ipvs_ha_drafts }}"
        state: absent
      changed_when: false

- name: Refuse another secret
  ansible.builtin.fail:
    msg: "{{ _ipvs_ha_secret }} contains a different secret. To replace it, read docs/reference/security.md and add: -e ipvs_ha_force=true"
  when: _ipvs_ha_secrets.rc == 1 and not ipvs_ha_force | bool

- name: Refuse a change that needs ipvs_ha_force
  vars:
    _ipvs_ha_now: "{{ (_ipvs_ha_old | to_nice_yaml(indent=2)).splitlines() }}"
    _ipvs_ha_new: "{{ (_ipvs_ha_wanted | to_nice_yaml(indent=2)).splitlines() }}"
  ansible.builtin.fail:
    msg: >-
      {{ [_ipvs_ha_file + ' was edited on the node, or the arguments of setup have changed (- now, + new):']
      + _ipvs_ha_now | reject('in', _ipvs_ha_new) | map('regex_replace', '^', '- ') | list
      + _ipvs_ha_new | reject('in', _ipvs_ha_now) | map('regex_replace', '^', '+ ') | list
      + ['To keep a key, put it into ipvs_ha_config. To replace the file, add: -e ipvs_ha_force=true'] }}
  when: # apart, because the second fails on a file that is not YAML
    - not ipvs_ha_force | bool
    - not _ipvs_ha_replaceable | bool
