apiVersion: v2
name: tenure
description: A highly available PostgreSQL cluster with Tenure, etcd and HAProxy
type: application
version: 0.7.0
appVersion: 0.7.0
