# In an upgrade, the package restarts the directors one after the other.
- name: Copy the package
  ansible.builtin.copy:
    src: "{{ ipvs_ha_package }}"
    dest: /var/cache/ipvs-ha.{{ _ipvs_ha_format }}
    mode: "0644"

- name: Install the deb
  ansible.builtin.apt:
    deb: /var/cache/ipvs-ha.deb
  when: _ipvs_ha_format == 'deb'

- name: Trust the key that has signed the rpm
  when: _ipvs_ha_format == 'rpm' and ipvs_ha_rpm_key is truthy
  block:
    - name: Copy the key
      ansible.builtin.copy:
        src: "{{ ipvs_ha_rpm_key }}"
        dest: /var/cache/ipvs-ha.asc
        mode: "0644"

    - name: Import the key
      ansible.builtin.rpm_key:
        key: /var/cache/ipvs-ha.asc

# Ansible's module overrides this setting of the host.
- name: See whether dnf demands signatures
  ansible.builtin.command:
    argv: [grep, -Eiq, '^\s*localpkg_gpgcheck\s*=\s*(1|yes|true|on)', /etc/dnf/dnf.conf]
  register: _ipvs_ha_gpgcheck
  when: _ipvs_ha_format == 'rpm'
  changed_when: false
  failed_when: false
  check_mode: false

- name: Install the rpm
  ansible.builtin.dnf:
    name: /var/cache/ipvs-ha.rpm
    disable_gpg_check: "{{ ipvs_ha_rpm_key is falsy and _ipvs_ha_gpgcheck.rc != 0 }}"
  when: _ipvs_ha_format == 'rpm'
