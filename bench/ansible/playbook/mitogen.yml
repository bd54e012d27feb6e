- name: Modules run in Mitogen's process
  hosts: managers[0]
  gather_facts: false
  tasks:
    - name: The parent of a command is Mitogen
      ansible.builtin.shell: grep --quiet 'mitogen:' /proc/$PPID/cmdline
      changed_when: false
