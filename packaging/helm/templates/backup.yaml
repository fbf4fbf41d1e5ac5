{{- if .Values.backup.target }}
{{- $name := include "weedd.name" . }}
{{- $backup := .Values.backup }}
{{- $masters := list }}
{{- range until (int .Values.replicas) }}
{{- $masters = append $masters (printf "%s-%d.%s-nodes:9333" $name . $name) }}
{{- end }}
{{- range $command := list "backup" "restore" }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name | trunc 44 | trimSuffix "-" }}-{{ $command }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "weedd.labels" $ | nindent 4 }}
spec:
  {{- if eq $command "backup" }}
  schedule: {{ quote $backup.schedule }}
  {{- else }}
  # It never starts by itself. It is the template for kubectl create job --from.
  schedule: "0 0 31 2 *"
  suspend: true
  {{- end }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 1
      template:
        metadata:
          labels: # not those of the nodes, which Services and the disruption budget select
            app.kubernetes.io/name: weedd-{{ $command }}
            app.kubernetes.io/instance: {{ $.Release.Name | quote }}
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            {{- include "weedd.user" $ | nindent 12 }}
            seccompProfile:
              type: RuntimeDefault
          {{- with $.Values.nodeSelector }}
          nodeSelector:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- with $.Values.tolerations }}
          tolerations:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- with $.Values.image.pullSecrets }}
          imagePullSecrets:
            {{- range . }}
            - name: {{ quote . }}
            {{- end }}
          {{- end }}
          containers:
            - name: weedd
              image: {{ printf "%s:%s" $.Values.image.repository ($.Values.image.tag | default $.Chart.AppVersion) | quote }}
              imagePullPolicy: {{ $.Values.image.pullPolicy }}
              args:
                - {{ $command }}
                - {{ quote $backup.target }}
                - --master={{ join "," $masters }}
                - --credentials=/etc/weedd/backup.credentials
                {{- if $backup.encrypt }}
                - --age-key=/etc/weedd/backup-age.key
                {{- end }}
                {{- if eq $command "backup" }}
                {{- if not (kindIs "invalid" $backup.proveDays) }}
                - --prove-days={{ int $backup.proveDays }}
                {{- end }}
                {{- range $rule, $count := $backup.keep }}
                {{- if $count }}
                - --keep-{{ $rule }}={{ int $count }}
                {{- end }}
                {{- end }}
                {{- end }}
              env:
                - {name: WEED_CLUSTER_KEY_FILE, value: /etc/weedd/cluster.key}
                - {name: TMPDIR, value: /spool}
                {{- if $backup.ownAuthority }}
                - {name: AWS_CA_BUNDLE, value: /etc/weedd/backup-ca.crt}
                {{- end }}
                {{- with $backup.extraEnv }}
                {{- toYaml . | nindent 16 }}
                {{- end }}
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities:
                  drop: [ALL]
              {{- with $backup.resources }}
              resources:
                {{- toYaml . | nindent 16 }}
              {{- end }}
              volumeMounts:
                - {name: keys, mountPath: /etc/weedd, readOnly: true}
                - {name: spool, mountPath: /spool}
          volumes:
            - name: spool
              emptyDir:
                sizeLimit: 2Gi # weedd needs up to 1.1 GiB
            - name: keys
              projected:
                defaultMode: 288 # 0440: weedd refuses keys that everybody can read
                sources:
                  - secret:
                      name: {{ quote $.Values.secretName }}
                      items:
                        - {key: cluster-key, path: cluster.key}
                  - secret:
                      name: {{ required "set backup.secretName to a Secret with the entries credentials and age-key; the chart's README shows how to create it" $backup.secretName | quote }}
                      items:
                        - {key: credentials, path: backup.credentials}
                        {{- if $backup.encrypt }}
                        - {key: age-key, path: backup-age.key}
                        {{- end }}
                        {{- if $backup.ownAuthority }}
                        - {key: ca.crt, path: backup-ca.crt}
                        {{- end }}
                  {{- if and (eq $command "restore") $.Values.encryption.secretName }}
                  - secret: # a backup copies encrypted objects as they are, and only a restore decrypts them
                      name: {{ quote $.Values.encryption.secretName }}
                      items:
                        - {key: s3-encryption.key, path: s3-encryption.key}
                  {{- end }}
{{- end }}
{{- end }}
