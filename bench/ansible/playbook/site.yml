# ansible-playbook -i inventory.yml site.yml
- name: Certificates, Docker Engine and Consul
  hosts: managers:workers
  gather_facts: false
  tasks:
    - name: Make missing certificates
      ansible.builtin.command:
        argv: "{{ [playbook_dir ~ '/files/certificates.sh', tls_folder] + addresses }}"
      vars:
        members: "{{ groups['managers'] + groups['workers'] }}"
        addresses: "{{ members | zip(members | map('extract', hostvars, 'ansible_host')) | map('join', '=') }}"
      register: certificates
      changed_when: certificates.stdout != ""
      delegate_to: localhost
      run_once: true

    - name: Consul's user
      ansible.builtin.user:
        name: consul
        system: true
        home: /var/lib/consul
        shell: /usr/sbin/nologin
        create_home: false

    - name: Folders
      ansible.builtin.file:
        path: "{{ item.path }}"
        state: directory
        group: "{{ item.group }}"
        mode: "{{ item.mode }}"
      loop:
        - {path: /etc/consul.d, group: consul, mode: "0750"}
        - {path: /etc/docker, group: root, mode: "0755"}

    - name: Certificates
      ansible.builtin.copy:
        src: "{{ tls_folder }}/{{ item.from }}"
        dest: "/etc/consul.d/{{ item.to }}"
        group: consul
        mode: "0640"
      loop:
        - {from: ca.pem, to: ca.pem}
        - {from: "{{ inventory_hostname }}.pem", to: node.pem}

    - name: Is Docker Engine installed?
      ansible.builtin.stat:
        path: /usr/sbin/dockerd
        get_checksum: false
      register: dockerd

    # An installed engine gets its new settings in the next play, when its services run elsewhere.
    - name: Settings of Docker Engine
      ansible.builtin.template:
        src: daemon.json.j2
        dest: /etc/docker/daemon.json
        mode: "0644"
      check_mode: "{{ dockerd.stat.exists or ansible_check_mode }}"
      register: daemon

    - name: TLS port of the managers
      ansible.builtin.copy:
        content: |
          DOCKER_OPTS="-H tcp://{{ ansible_host }}:2376"
        dest: /etc/default/docker
        mode: "0644"
      when: inventory_hostname in groups['managers']

    - name: Docker Engine
      ansible.builtin.apt:
        name: ["docker.io={{ docker_version }}", docker-cli, python3-docker]
        install_recommends: false
        update_cache: true
        cache_valid_time: 3600

    - name: Version of Docker Engine stays
      ansible.builtin.dpkg_selections:
        name: docker.io
        selection: hold

    - name: Docker Engine runs
      ansible.builtin.systemd_service:
        name: docker
        state: started
        enabled: true

    - name: Consul
      ansible.builtin.get_url:
        url: "{{ consul_url }}"
        checksum: "sha256:{{ consul_url }}.sha256"
        dest: /usr/local/bin/consul
        mode: "0755"
      notify: Restart Consul

    - name: Settings of Consul
      ansible.builtin.template:
        src: "{{ item.from }}"
        dest: "{{ item.to }}"
        group: consul
        mode: "0640"
      loop:
        - {from: consul.json.j2, to: /etc/consul.d/consul.json}
        - {from: consul.service.j2, to: /etc/systemd/system/consul.service}
      notify: Restart Consul

    - name: Consul runs
      ansible.builtin.systemd_service:
        name: consul
        state: started
        enabled: true
        daemon_reload: true
      register: consul

    - name: Find engines that must restart
      ansible.builtin.group_by:
        key: "{{ 'outdated' if dockerd.stat.exists and daemon is changed else 'current' }}"
      changed_when: false

  handlers:
    - name: Restart Consul
      ansible.builtin.systemd_service:
        name: consul
        state: restarted
      throttle: 1
      when: consul is not changed

- name: Order of the restarts, one manager and one worker at a time
  hosts: localhost
  connection: local
  gather_facts: false
  tasks:
    - name: Pair managers and workers
      ansible.builtin.add_host:
        name: "{{ item }}"
        groups: restarting
      loop: "{{ managers | zip_longest(workers) | flatten | select }}"
      vars:
        managers: "{{ groups['managers'] | intersect(groups['outdated'] | default([])) }}"
        workers: "{{ groups['workers'] | intersect(groups['outdated'] | default([])) }}"
      changed_when: false

- name: New settings of Docker Engine
  hosts: restarting
  serial: 2
  any_errors_fatal: true
  gather_facts: false
  vars:
    manager: "{{ groups['managers'] | difference(ansible_play_batch) | first }}"
  tasks:
    - name: Drain the node
      community.docker.docker_node:
        hostname: "{{ inventory_hostname }}"
        availability: drain
      delegate_to: "{{ manager }}"
      # After a quick restart of the leader, two nodes can have the same host name for a while (moby/moby#46167).
      register: drained
      until: drained is succeeded
      retries: 100
      delay: 0.2

    - name: Its tasks have ended
      ansible.builtin.command: docker ps --quiet --filter label=com.docker.swarm.task
      register: left
      until: left.stdout == ""
      retries: 600
      delay: 0.2
      changed_when: false

    - name: All services have their replicas
      ansible.builtin.shell: >-
        docker service ls --format '{% raw %}{{.Replicas}}{% endraw %}'
        | awk '{split($1, n, "/"); if (n[1] < n[2]) print}'
      register: lacking
      until: lacking.stdout == ""
      retries: 600
      delay: 0.2
      changed_when: false
      delegate_to: "{{ manager }}"

    - name: Settings of Docker Engine
      ansible.builtin.template:
        src: daemon.json.j2
        dest: /etc/docker/daemon.json
        mode: "0644"

    - name: Restart Docker Engine
      ansible.builtin.systemd_service:
        name: docker
        state: restarted

    - name: The node is ready again
      ansible.builtin.command: >-
        docker node inspect {{ inventory_hostname }} --format
        '{% raw %}{{.Status.State}} {{with .ManagerStatus}}{{.Reachability}}{{end}}{% endraw %}'
      register: node
      until: node.stdout | trim in ["ready", "ready reachable"]
      retries: 600
      delay: 0.2
      changed_when: false
      delegate_to: "{{ manager }}"

    - name: Take tasks again
      community.docker.docker_node:
        hostname: "{{ inventory_hostname }}"
        availability: active
      delegate_to: "{{ manager }}"
      register: activated
      until: activated is succeeded
      retries: 100
      delay: 0.2

- name: Swarm
  hosts: managers:workers
  gather_facts: false
  vars:
    first: "{{ groups['managers'][0] }}"
  tasks:
    - name: First manager
      community.docker.docker_swarm:
        state: present
        advertise_addr: "{{ ansible_host }}"
        default_addr_pool: ["{{ address_pool }}"]
      register: swarm
      when: inventory_hostname == first

    - name: Join
      community.docker.docker_swarm:
        state: join
        advertise_addr: "{{ ansible_host }}"
        join_token: "{{ tokens['Manager' if inventory_hostname in groups['managers'] else 'Worker'] }}"
        remote_addrs: ["{{ hostvars[first].ansible_host }}:2377"]
      vars:
        tokens: "{{ hostvars[first].swarm.swarm_facts.JoinTokens }}"
      when: inventory_hostname != first

    - name: Labels
      community.docker.docker_node:
        hostname: "{{ inventory_hostname }}"
        labels: "{{ node_labels }}"
        labels_state: replace
      delegate_to: "{{ first }}"
      register: labels
      until: labels is succeeded
      retries: 100
      delay: 0.2

    - name: Consul has all members
      ansible.builtin.command: >-
        consul members -status=alive -http-addr=https://127.0.0.1:8501
        -ca-file=/etc/consul.d/ca.pem -client-cert=/etc/consul.d/node.pem -client-key=/etc/consul.d/node.pem
      register: members
      until: members.stdout_lines | length > ansible_play_hosts | length
      retries: 300
      delay: 0.2
      changed_when: false
      run_once: true
