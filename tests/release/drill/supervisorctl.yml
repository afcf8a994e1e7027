# `make drill-ansible` runs this playbook, and passes `order`, `batch_size`, `target` and `states`.
- name: Manage the shop as under plain Supervisor
  hosts: "{{ order }}"
  serial: "{{ batch_size }}"
  gather_facts: false
  tasks:
    - name: Bring the group into each state
      community.general.supervisorctl:
        name: "{{ target }}"
        state: "{{ item }}"
        signal: "{{ 'HUP' if item == 'signalled' else omit }}"
      loop: "{{ states }}"
