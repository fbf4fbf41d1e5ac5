---
# The number of nodes: 1, 3, 5 or 7 at the installation, and any number from 3 in an upgrade. Each is a
# master and a volume server. With 3 and more, every object has two copies.
replicas: 3
# Says that the store runs already. Tools that only render the chart, such as Argo CD, need it for another number
# of replicas than an installation allows. Never set it before the store exists: the pods could found two stores.
storeExists: false

# Required. The name of a Secret with the entries cluster-key, access-key and secret-key.
secretName: ""
# Whether the key in that Secret is an admin key, which manages the other keys. It counts only in a new store.
admin: false

# Buckets to create, once. "site:download" lets anybody read the objects of "site". An item may also have the
# fields of a bucket in s3.declaration: {name: photos, versioning: true, cors: [{origins: ["*"], methods: [GET]}]}.
buckets: []

# More keys to add, once, with the fields of a key in s3.declaration. In place of secret_file, secretName names
# a Secret with the entry secret-key. A policy is its text, or the same in YAML.
#   - name: app
#     secretName: app-s3
#     write: [photos]
#     policies:
#       keep: {Statement: [{Effect: Deny, Action: "s3:DeleteObjectVersion", Resource: "*"}]}
keys: []

# With the issuer of this cluster's service accounts, pods can get sessions by "weedd s3 key trust".
# "kubectl get --raw /.well-known/openid-configuration" shows it.
serviceAccountIssuer: ""
# Other providers of OpenID Connect, as in s3.issuers: [{url: "https://token.actions.githubusercontent.com"}].
# Mount their files with extraVolumes.
issuers: []

image:
  # The chart of a release names its published image here. With the chart in the source tree, name your own.
  repository: weedd
  # The default is the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of Secrets.
  pullSecrets: []

# The volume of each node. Kubernetes refuses to change these after the installation.
storage:
  size: 100Gi
  # The default is the cluster's default class. weedd makes its own copies, so local disks are best.
  className: ""

# weedd sizes its buffers by the limit on memory.
resources:
  requests:
    cpu: 250m
    memory: 1Gi
  limits:
    memory: 2Gi

# The Service for S3.
service:
  type: ClusterIP
  port: 9000
  annotations: {}

tls:
  # The name of a Secret with tls.crt and tls.key. The pods then serve only HTTPS. A renewed certificate
  # needs no restart.
  secretName: ""

encryption:
  # The name of a Secret with the entry s3-encryption.key, a key file. Keep a copy outside Kubernetes.
  # "weedd s3 encryption use" then turns encryption at rest on. A key that you add needs no restart.
  secretName: ""

# An Ingress for S3. Its controller must pass on the Host header, and bodies of any size.
ingress:
  enabled: false
  host: ""
  className: ""
  annotations: {}
  # The name of a Secret with the certificate for host.
  tlsSecretName: ""

# The console is at /ui/files, on port 9333 of the Service NAME-console.
console:
  # Where browsers reach S3, for downloads and links. The default is the address of the Ingress for S3.
  s3Url: ""
  # It passes on only /ui/files. Its controller must pass on the Host header, and bodies of any size.
  ingress:
    enabled: false
    host: ""
    className: ""
    annotations: {}
    # The name of a Secret with the certificate for host.
    tlsSecretName: ""

# Buckets as web sites, on port 9080 of the Service. With url, as in https://sites.example.net, the bucket
# "docs" is at https://docs.sites.example.net, and the Ingress also takes those hosts.
website:
  enabled: false
  url: ""

# Backups into a bucket of another S3, by a CronJob.
backup:
  # As in https://s3.example.org/backups. Empty means no backups.
  target: ""
  # The name of a Secret with the entries credentials, a file like ~/.aws/credentials, and age-key, as
  # age-keygen writes it. Keep a copy of that key elsewhere: without it the backups are lost.
  secretName: ""
  # With false the Secret needs no age-key. A target is encrypted from its first backup on, or never.
  encrypt: true
  # The Secret also has ca.crt, the authority of the target's certificate.
  ownAuthority: false
  schedule: "0 0 * * *"
  # Each is a flag --keep-NAME of "weedd backup". If all are 0, all backups are kept.
  keep: {last: 3, daily: 7, weekly: 4, monthly: 0, yearly: 0}
  # In how many days the backups read all their older data; 0 reads none. Raise it if the provider charges
  # for reading. null means as before in that target, and 30 in a new one.
  proveDays: null
  # The status warns if the last good backup is older.
  overdue: 36h
  resources:
    requests:
      cpu: 100m
      memory: 256Mi
    limits:
      memory: 1Gi
  # As in {name: HTTPS_PROXY, value: "http://proxy:3128"}.
  extraEnv: []

# For the Prometheus Operator. It needs access.monitor.
serviceMonitor:
  enabled: false
  labels: {}
  # With tls.secretName: how Prometheus checks the certificate, as in {serverName: s3.example.org}.
  tlsConfig: {}

# Addresses and networks, as in weedd's section [access].
access:
  # Who may read the metrics and the status, such as the pods' network.
  monitor: []
  # Proxies whose X-Forwarded-For is believed. Any pod in these networks can claim any address.
  proxies: []

# The pods run as user and group 9333. With true, the chart names neither. The platform must then give the pods a
# user and an fsGroup, as OpenShift does; without an fsGroup they cannot read their keys.
platformChoosesUser: false

# "required" puts each node on its own host. "preferred" is for trials on fewer hosts: the loss of one
# can then take both copies of an object.
antiAffinity: required
nodeSelector: {}
tolerations: []
podAnnotations: {}

# How long a pod goes on serving after it is told to stop, until no Service or Ingress sends it requests.
stopDelaySeconds: 10

# Variables of the container. They can set any key of weedd, as in {name: WEEDD_LOG_FORMAT, value: json}.
# Set WEEDD_ALERTS_TO here, from a Secret, so that the store tells you of its problems; README.md shows how.
extraEnv: []
# More volumes, such as one for backups.
extraVolumes: []
extraVolumeMounts: []
