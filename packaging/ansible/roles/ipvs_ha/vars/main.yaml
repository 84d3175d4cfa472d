# Values that the tasks derive. The settings are in defaults/main.yaml.
_ipvs_ha_format: "{{ 'rpm' if ipvs_ha_package is search('[.]rpm$') else 'deb' }}"
_ipvs_ha_file: /etc/ipvs-ha/config.yaml
_ipvs_ha_usual_secret: /etc/ipvs-ha/secret
# With secret_file: none, the secret waits unused in its usual place.
_ipvs_ha_secret: "{{ _ipvs_ha_wanted.cluster.secret_file if _ipvs_ha_wanted.cluster.secret_file | default('', true) is match('/') else _ipvs_ha_usual_secret }}"
_ipvs_ha_drafts: /run/ipvs-ha-ansible
_ipvs_ha_table: /run/ipvs-ha-ansible-table

_ipvs_ha_nodes: >-
  {% for host in groups[ipvs_ha_group] %}{{ hostvars[host].ipvs_ha_address | default(host) }}{{ '' if loop.last else ',' }}{% endfor %}
_ipvs_ha_arguments: >-
  {{ ['--join', _ipvs_ha_nodes, '--cluster', ipvs_ha_cluster]
  + (['--pair'] if ipvs_ha_pair | bool else [])
  + (['--witness'] if ipvs_ha_witness | bool else [])
  + ipvs_ha_flags }}

# The keys that setup gives this node, those that it should have, and those that it has.
_ipvs_ha_basic: "{{ _ipvs_ha_draft.content | b64decode | from_yaml | combine({'cluster': {'secret_file': _ipvs_ha_usual_secret}}, recursive=true) }}"
_ipvs_ha_merged: >-
  {{ _ipvs_ha_basic | combine(ipvs_ha_config, {} if ipvs_ha_witness | bool else ipvs_ha_director_config, ipvs_ha_host_config, recursive=true) }}
_ipvs_ha_old_text: "{{ _ipvs_ha_found.content | default('') | b64decode }}"
_ipvs_ha_old: "{{ _ipvs_ha_old_text | from_yaml }}"

# The entries of --track keep their text, because Ansible would turn a command's arguments on and 010 into true and 8.
_ipvs_ha_track_pattern: '(?m)^track:(\n .*)+'
_ipvs_ha_track_text: "{{ _ipvs_ha_draft.content | b64decode | regex_search(_ipvs_ha_track_pattern) | default('', true) }}"
_ipvs_ha_text: |
  # Written by the Ansible role ipvs_ha. Checksum: {{ [_ipvs_ha_arguments, _ipvs_ha_wanted] | to_json(sort_keys=true) | hash('sha256') }}
  {% if _ipvs_ha_track_text and _ipvs_ha_wanted.track == (_ipvs_ha_track_text | from_yaml).track %}
  {{ _ipvs_ha_wanted | dict2items | rejectattr('key', 'eq', 'track') | list | items2dict | to_nice_yaml(indent=2) | trim }}
  {{ _ipvs_ha_track_text }}
  {% else %}
  {{ _ipvs_ha_wanted | to_nice_yaml(indent=2) | trim }}
  {% endif %}
_ipvs_ha_replaceable: >-
  {{ not _ipvs_ha_old_text or _ipvs_ha_old in [_ipvs_ha_basic, _ipvs_ha_wanted]
  or [_ipvs_ha_arguments, _ipvs_ha_old] | to_json(sort_keys=true) | hash('sha256') in _ipvs_ha_old_text }}

_ipvs_ha_has_commands: >-
  {{ (_ipvs_ha_wanted.hooks | default(none) or _ipvs_ha_wanted.checks.commands | default(none) or _ipvs_ha_wanted.vip.attach | default(none)
  or _ipvs_ha_wanted.track | default([], true) | selectattr('exec', 'defined') | list) is truthy }}
_ipvs_ha_has_primary: "{{ _ipvs_ha_wanted.track | default([], true) | selectattr('primary', 'defined') | selectattr('primary') | list is truthy }}"

# What the agent has said about its own node before any change.
_ipvs_ha_self: >-
  {{ (_ipvs_ha_before.stdout | default('{}', true) | from_json).nodes | default([])
  | selectattr('name', 'eq', _ipvs_ha_wanted.node) | first | default({}) }}
_ipvs_ha_order: >-
  {{ ansible_play_batch | zip(ansible_play_batch | map('extract', hostvars, '_ipvs_ha_rank')) | sort(attribute='1') | map('first') | list }}

# The final check prints a list of faults, or nothing if the agent does not answer.
_ipvs_ha_is_settled: >-
  {{ _ipvs_ha_after.stdout is truthy and _ipvs_ha_after.stdout | from_json | rejectattr('planned', 'defined') | list is falsy }}
