{{- if .Values.ingress.enabled }}
{{- $hosts := dict "s3" .Values.ingress.host }}
{{- if and .Values.website.enabled .Values.website.url }}
{{- $_ := set $hosts "website" (print "*." (urlParse .Values.website.url).hostname) }}
{{- end }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ include "weedd.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "weedd.labels" . | nindent 4 }}
  {{- with .Values.ingress.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- with .Values.ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  {{- if .Values.ingress.tlsSecretName }}
  tls:
    - hosts: {{ values $hosts | sortAlpha | toJson }}
      secretName: {{ quote .Values.ingress.tlsSecretName }}
  {{- end }}
  rules:
    {{- range $port, $host := $hosts }}
    - host: {{ quote $host }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service:
                name: {{ include "weedd.name" $ }}
                port:
                  name: {{ $port }}
    {{- end }}
{{- end }}
