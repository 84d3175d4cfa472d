# Installs ipvs-ha on Debian or Ubuntu hosts, forms a cluster and applies a table. Copy this directory,
# edit inventory.yaml and table.yaml, add the package as ipvs-ha.deb, and run:
#
#   (umask 077; head -c 32 /dev/urandom | base64 >secret)    # once; ansible-vault may encrypt it
#   ansible-playbook -i inventory.yaml playbook.yaml
#
# If a node's configuration or secret differs, the play stops and shows the difference. To replace the
# files and restart the agents one after the other, add: -e ipvs_ha_force=true
- name: Run ipvs-ha
  hosts: ipvs_ha
  become: true
  gather_facts: false
  any_errors_fatal: true
  vars:
    nodes: >-
      {% for host in groups.ipvs_ha %}{{ hostvars[host].ipvs_ha_address | default(host) }}{{ '' if loop.last else ',' }}{% endfor %}
    table: "{{ lookup('file', ipvs_ha_table) }}"
  tasks:
    - name: Check that the cluster can fail over
      ansible.builtin.assert:
        that: groups.ipvs_ha | length != 2 or ipvs_ha_pair | default(false) | bool
        fail_msg: Two nodes need ipvs_ha_pair, or a third node.
        quiet: true
      run_once: true

    - name: Copy the package
      ansible.builtin.copy:
        src: "{{ ipvs_ha_package }}"
        dest: /var/cache/ipvs-ha.deb
        mode: "0644"

    # In an upgrade, the package restarts the directors one after the other.
    - name: Install the package
      ansible.builtin.apt:
        deb: /var/cache/ipvs-ha.deb

    - name: Write the configuration and the secret
      ansible.builtin.command:
        argv: >-
          {{ ['ipvs-ha', 'setup', '--join', nodes, '--cluster', ipvs_ha_cluster, '--secret-file', '-', '--exit-code']
          + (['--pair'] if ipvs_ha_pair | default(false) | bool else [])
          + (['--witness'] if ipvs_ha_witness | default(false) | bool else [])
          + (['--force'] if ipvs_ha_force | default(false) | bool else [])
          + ipvs_ha_flags | default([]) }}
        stdin: "{{ lookup('file', ipvs_ha_secret_file) }}"
      register: configured
      changed_when: configured.rc == 7
      failed_when: false
      no_log: true

    # no_log hides errors too. With --secret-file, the output of setup never has the secret.
    - name: Report why setup has failed
      ansible.builtin.fail:
        msg: "{{ configured.stdout_lines | default([]) + configured.stderr_lines | default([]) }}"
      when: configured.rc not in [0, 7]

    - name: Start the agent
      ansible.builtin.systemd:
        name: ipvs-ha
        enabled: true
        state: started
      register: agent

    - name: Restart an agent that ran with another configuration
      ansible.builtin.command: ipvs-ha turn -- systemctl restart ipvs-ha
      when: configured is changed and agent.status.ActiveState == 'active'
      changed_when: true

    - name: Wait for the cluster, and compare the table
      ansible.builtin.command:
        cmd: ipvs-ha plan --exit-code -f -
        stdin: "{{ table }}"
      register: plan
      until: plan.rc in [0, 7]
      retries: 10
      delay: 3
      changed_when: false
      failed_when: plan.rc not in [0, 7]
      run_once: true

    - name: Apply the table
      ansible.builtin.command:
        cmd: ipvs-ha apply --yes --message Ansible -f -
        stdin: "{{ table }}"
      when: plan.rc == 7
      changed_when: true
      run_once: true

    - name: Wait until nothing needs attention
      ansible.builtin.command: ipvs-ha status --check
      register: status
      until: status.rc == 0
      retries: 10
      delay: 3
      changed_when: false
      run_once: true
