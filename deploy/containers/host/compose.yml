# One host of a cluster (docs/guide/docker-hosts.md). Copy this file to each host, and write a file .env beside it:
#   on the first host   TENURE_SETUP_SCOPE and TENURE_SETUP_ADDRESS
#   on the others       TENURE_SETUP_JOIN and TENURE_SETUP_TOKEN
# Every option of init and join has such a variable. They act on a new volume, so empty .env after the set-up.
services:
  tenure:
    image: ${TENURE_IMAGE:-tenure}
    container_name: tenure
    command: machine
    env_file: .env
    restart: unless-stopped
    network_mode: host
    # To publish ports instead, replace that line by this one, and set TENURE_SETUP_NAME and TENURE_SETUP_ADDRESS.
    # ports: ["2379-2380:2379-2380", "5000-5001:5000-5001", "5432:5432", "6432:6432", "8008-8009:8008-8009", "8432:8432"]
    cap_drop: [ALL]
    # A stopping primary needs time for its checkpoint and the switchover.
    stop_grace_period: 1h
    # Docker's default of 64 MB is too small for parallel queries.
    shm_size: 1g
    healthcheck:
      # The first clone can take hours, and `up --wait` gives up on an unhealthy container.
      start_period: 24h
    logging:
      driver: local
    volumes:
      - data:/var/lib/postgresql
      - ${BACKUPS:-/mnt/backups}:/mnt/backups

volumes:
  data:
    name: ${VOLUME:-tenure}
