# An example that sets up a Tenure cluster and keeps it current. See "Automation" in the manual.
- name: Find out which machines are set up
  hosts: tenure
  become: true
  gather_facts: false
  tasks:
    - name: Look for the machine's file
      ansible.builtin.command: grep -qsx first:.true /etc/tenure/machine.yml
      register: probe
      check_mode: false
      changed_when: false
      failed_when: probe.rc not in [0, 1, 2]
    - name: Note whether it ran init or join, or is new
      ansible.builtin.set_fact:
        origin: "{{ ['init', 'join', 'new'][probe.rc] }}"
    # A machine that was not asked may hold the cluster, and init would then found a second one.
    - name: Stop unless every machine has answered
      ansible.builtin.assert:
        that: groups.tenure | difference(ansible_play_hosts) | length == 0
        fail_msg: >-
          Nothing is known about {{ groups.tenure | difference(ansible_play_hosts) | sort | join(', ') }}.
          Run without --limit, and start every machine. If one is lost for good, remove it
          with tenurectl member remove, and from the inventory.

- name: Install the packages, one machine at a time
  hosts: tenure
  become: true
  gather_facts: false
  serial: 1
  tasks:
    - name: Install PostgreSQL, etcd and HAProxy
      ansible.builtin.apt: {name: [postgresql, etcd-server, haproxy], cache_valid_time: 3600}
    - name: Copy Tenure's package
      ansible.builtin.copy: {src: "{{ tenure_package }}", dest: /var/cache/tenure.deb, mode: "0644"}
    - name: Install or update Tenure
      ansible.builtin.apt: {deb: /var/cache/tenure.deb}

- name: Form the cluster and apply its settings
  hosts: tenure
  become: true
  gather_facts: false
  any_errors_fatal: true
  vars:
    members: "{{ groups.tenure | map('extract', hostvars) | rejectattr('origin', 'eq', 'new') | map(attribute='inventory_hostname') | list }}"
    # A machine of the cluster. Only if there is none does the first machine found one.
    contact: "{{ (members + groups.tenure) | first }}"
    founds: "{{ origin == 'init' or (origin == 'new' and inventory_hostname == contact) }}"
    identity: --name {{ inventory_hostname_short | quote }} --address {{ tenure_address | quote }} --stop-postgresql
  tasks:
    - name: Found the cluster
      ansible.builtin.command: tenurectl init --scope {{ tenure_scope | quote }} {{ identity }} --token-uses 0 -f json
      when: founds | bool
      register: init
      changed_when: init.rc == 0 and (init.stdout | from_json).changed
    - name: Join the other machines
      when: not founds | bool
      block:
        - name: Create a token for a new machine
          ansible.builtin.command: tenurectl join-token create --ttl 15min -f json
          delegate_to: "{{ contact }}"
          when: origin == 'new'
          register: token
          failed_when: false
          no_log: true
        - name: Stop if the cluster gave no token
          ansible.builtin.fail: {msg: "{{ token.stderr }}"}
          when: origin == 'new' and token.rc != 0
        # With the token in a file, the next task needs no no_log, which would hide its errors.
        - name: Hand the token over
          ansible.builtin.copy: {content: "{{ (token.stdout | from_json).token }}", dest: /run/tenure-token, mode: "0600"}
          when: origin == 'new'
          no_log: true
        - name: Join the cluster
          ansible.builtin.command: tenurectl join {{ hostvars[contact].tenure_address }} --token-file /run/tenure-token {{ identity }} -f json
          throttle: 1
          register: join
          changed_when: join.rc == 0 and (join.stdout | from_json).changed
      always:
        - name: Delete the token
          ansible.builtin.file: {path: /run/tenure-token, state: absent}
    - name: Apply the settings
      ansible.builtin.command:
        cmd: tenurectl edit-config --apply - --force --quiet -f json
        stdin: "{{ tenure_settings | to_json }}"
      run_once: true
      register: settings
      changed_when: settings.rc == 0 and (settings.stdout | from_json).changed
    - name: Restart what has a pending setting or an outdated program, one machine at a time
      ansible.builtin.command: tenurectl restart --rolling --pending --force
      run_once: true
      register: restart
      changed_when: "'No member needs a restart.' not in restart.stdout"
