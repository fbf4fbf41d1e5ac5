---
apiVersion: v2
name: weedd
description: An S3 store on one node, or on three and more
type: application
version: 0.7.0
appVersion: "0.7.0"
kubeVersion: ">=1.30.0-0" # for the sleep before a pod is stopped
