apiVersion: 1
providers:
  - name: Tenure
    type: file
    options:
      path: /etc/grafana/dashboards
