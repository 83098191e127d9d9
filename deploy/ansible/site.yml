# Installs, changes and upgrades a cluster on Debian or Ubuntu (docs/operate/process-managers.md):
#   ansible-playbook -i inventory.ini site.yml -e millrace_cluster_id=ID -e millrace_deb=URL
# millrace_settings is a dictionary of further keys for server.properties.

- name: Start the nodes that do not serve, all at once, because a quorum needs several
  hosts: millrace
  become: true
  gather_facts: false
  any_errors_fatal: true
  pre_tasks:
    - name: Ask systemd
      ansible.builtin.systemd:
        name: millrace
      register: millrace_unit
    - name: Leave a node that serves to the next play
      ansible.builtin.meta: end_host
      when: millrace_unit.status.ActiveState == 'active'
  tasks: &tasks
    - name: Install the package
      ansible.builtin.apt:
        deb: "{{ millrace_deb }}"
      notify: Restart
    - name: Write the settings
      ansible.builtin.template:
        src: server.properties.j2
        dest: /etc/millrace/server.properties
        group: millrace
        mode: "0640"
      notify: Restart
    - name: Name the cluster
      ansible.builtin.copy:
        content: "MILLRACE_FLAGS=--cluster-id={{ millrace_cluster_id }}\n"
        dest: /etc/millrace/environment
        mode: "0644"
      notify: Restart
  handlers: &handlers
    - name: Restart
      ansible.builtin.systemd:
        name: millrace
        state: restarted
  post_tasks: &post_tasks
    - name: Start the node, now and at boot
      ansible.builtin.systemd:
        name: millrace
        state: started
        enabled: true
    - name: Wait until the node is in sync
      ansible.builtin.uri:
        url: http://{{ inventory_hostname }}:9644/insync
        use_proxy: false
      register: millrace_insync
      until: millrace_insync.status == 200
      retries: 1800
      delay: 2

- name: Change the nodes that serve, one at a time
  hosts: millrace
  become: true
  gather_facts: false
  any_errors_fatal: true
  serial: 1
  pre_tasks:
    - name: Skip a node that the first play has started
      ansible.builtin.meta: end_host
      when: millrace_unit.status.ActiveState != 'active'
    - name: Wait until the other nodes are in sync
      ansible.builtin.uri:
        url: http://{{ item }}:9644/insync
        use_proxy: false
      loop: "{{ groups.millrace | difference([inventory_hostname]) }}"
      register: millrace_insync
      until: millrace_insync.status == 200
      retries: 1800
      delay: 2
  tasks: *tasks
  handlers: *handlers
  post_tasks: *post_tasks
