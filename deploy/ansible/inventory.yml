tenure:
  hosts:
    db1: {ansible_host: 10.0.0.11}
    db2: {ansible_host: 10.0.0.12}
    db3: {ansible_host: 10.0.0.13}
  vars:
    tenure_scope: shop
    # The address at which the other machines reach this one.
    tenure_address: "{{ ansible_host }}"
    # On the machine that runs Ansible.
    tenure_package: tenure.deb
    # Merged into the dynamic configuration. A key with the value null is removed.
    tenure_settings:
      postgresql:
        parameters:
          work_mem: 16MB
