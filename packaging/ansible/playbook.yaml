# Installs ipvs-ha with apt or dnf, forms a cluster and applies a table. Copy this directory,
# edit inventory.yaml and table.yaml, add the package that the inventory names, and run:
#
#   (umask 077; head -c 32 /dev/urandom | base64 >secret)    # once; ansible-vault may encrypt it
#   ansible-playbook -i inventory.yaml playbook.yaml
#
# Run it again after each change. docs/reference/ansible.md explains the variables.
- name: Run ipvs-ha
  hosts: ipvs_ha
  become: true
  gather_facts: false
  roles: [ipvs_ha]
