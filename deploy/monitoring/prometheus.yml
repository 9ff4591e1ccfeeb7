# Prometheus for the cluster in docker-compose.yml. For your own, see docs/guide/monitoring.md.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

# Without an Alertmanager, alerts appear in Prometheus and Grafana but notify nobody.
# alerting:
#   alertmanagers:
#     - static_configs:
#         - targets: [alertmanager:9093]

scrape_configs:
  # The rules and the dashboard select on this job name.
  - job_name: tenure
    # With restapi.certfile. verify_client: required also needs cert_file and key_file.
    # scheme: https
    # tls_config:
    #   ca_file: /etc/tenure/ca.pem
    # With restapi.protect_reads: tenurectl token create prometheus --role viewer
    # authorization:
    #   credentials_file: /etc/prometheus/tenure.token
    static_configs:
      # One entry per cluster. The label is required: a daemon that is down reports no scope.
      - targets: ["node1:8008", "node2:8008", "node3:8008"]
        labels:
          cluster: demo
