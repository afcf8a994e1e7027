- name: Deploy a release
  hosts: all
  gather_facts: false
  any_errors_fatal: true
  vars:
    conf: /etc/supervisor/conf.d/notes.conf
    result: "{{ update.stdout | default('{}', true) | from_json }}"
    state: "{{ result.deployment.state | default('not begun') }}"
  tasks:
    - name: Copy the code
      ansible.builtin.copy:
        src: releases/{{ release }}
        dest: /srv/notes/releases/
        mode: "0644"
        directory_mode: "0755"

    - name: Copy the secrets
      ansible.builtin.copy:
        src: secrets.json
        dest: /etc/notes-secrets.json
        group: www-data
        mode: "0640"
      diff: false

    - name: Read the previous configuration, if there is one
      ansible.builtin.slurp:
        src: "{{ conf }}"
      register: previous
      failed_when: false

    - name: Write the configuration
      ansible.builtin.template:
        src: notes.conf.j2
        dest: "{{ conf }}"
        mode: "0644"
      register: written

    - name: Update the cluster
      ansible.builtin.command: supvisors cluster update --yes --json
      run_once: true
      register: update
      changed_when: state != 'not begun'
      failed_when: false

    - name: Return to the previous configuration
      when: written.changed and update.rc != 0 and state in ['not begun', 'reverted']
      block:
        - name: Restore the file
          ansible.builtin.copy:
            content: "{{ previous.content | b64decode }}"
            dest: "{{ conf }}"
            mode: "0644"
          when: previous.content is defined

        - name: Remove the file of a first release
          ansible.builtin.file:
            path: "{{ conf }}"
            state: absent
          when: previous.content is not defined

        - name: Update the cluster with the restored files
          ansible.builtin.command: supvisors cluster update --yes
          run_once: true

    - name: Warn of programs that were stopped, and therefore not tested
      ansible.builtin.debug:
        msg: "not tested: {{ result.deployment.untested | join(', ') }}"
      run_once: true
      when: result.deployment.untested | default([]) | length > 0

    - name: Report a failure
      ansible.builtin.fail:
        msg:
          error: "{{ update.stderr }}"
          problems: "{{ result.problems | default({}) }}"
          output: "{{ result.output | default({}) }}"
      run_once: true
      when: update.rc != 0
