{{/* The keys of server.properties, as JSON. */}}
{{- define "klamm.config" -}}
{{- $name := include "klamm.name" . }}
{{- $replicas := int .Values.replicas }}
{{- $tls := .Values.tls }}
{{- $protocol := include "klamm.protocol" . }}
{{- $listener := include "klamm.listener" . }}
{{- /* With TLS, controllers use the names that brokers advertise, so that one wildcard covers both. */}}
{{- $domain := empty $tls.secretName | ternary "" (printf ".%s.svc" .Release.Namespace) }}
{{- $voters := list }}
{{- range $index := until (include "klamm.controllers" . | int) }}
{{- $voters = append $voters (printf "%d@%s-%d.%s-nodes%s:9093" $index $name $index $name $domain) }}
{{- end }}
{{- $config := dict
  "process.roles" "broker,controller"
  "listeners" (printf "%s://:9092,CONTROLLER://:9093" $listener)
  "controller.listener.names" "CONTROLLER"
  "controller.quorum.voters" (join "," $voters)
  "log.dirs" "/var/lib/kafka/data/klamm"
}}
{{- if gt $replicas 1 }}
{{- $config = merge $config (dict
  "default.replication.factor" "3"
  "min.insync.replicas" "2"
  "offsets.topic.replication.factor" "3"
  "transaction.state.log.replication.factor" "3"
  "transaction.state.log.min.isr" "2"
) }}
{{- end }}
{{- $authorizer := .Values.authorizer }}
{{- if or (ne $protocol "PLAINTEXT") .Values.listenerName $authorizer.enabled }}
{{- $_ := set $config "listener.security.protocol.map" (printf "%s:%s,CONTROLLER:%s" $listener $protocol $protocol) }}
{{- end }}
{{- if $tls.secretName }}
{{- $_ := set $config "ssl.truststore.location" (printf "/etc/klamm-tls/%s" $tls.caKey) }}
{{- /* With SASL, only the listener's own key asks for certificates, so it takes over ssl.client.auth of `config`. */}}
{{- $key := printf "listener.name.%s.ssl.client.auth" (lower $listener) }}
{{- if ne $tls.clientAuth "none" }}
{{- range $other := list $key "ssl.client.auth" }}
{{- $value := get $.Values.config $other | default $tls.clientAuth }}
{{- if and (ne $value $tls.clientAuth) (or (eq $other $key) (eq $value "required")) }}
{{- fail (printf "tls.clientAuth and %s in config differ: remove one" $other) }}
{{- end }}
{{- end }}
{{- $_ := set $config $key $tls.clientAuth }}
{{- else if get .Values.config "ssl.client.auth" }}
{{- $_ := set $config $key (get .Values.config "ssl.client.auth") }}
{{- end }}
{{- if not .Values.users.secretName }}
{{- $_ := set $config "listener.name.controller.ssl.client.auth" "required" }}
{{- end }}
{{- if $tls.keystoreKey }}
{{- $_ := set $config "ssl.keystore.location" (printf "/etc/klamm-tls/%s" $tls.keystoreKey) }}
{{- else }}
{{- $_ := set $config "config.providers.tls.class" "org.apache.kafka.common.config.provider.DirectoryConfigProvider" }}
{{- $_ := set $config "ssl.keystore.key" "${tls:/etc/klamm-tls:tls.key}" }}
{{- $_ := set $config "ssl.keystore.certificate.chain" "${tls:/etc/klamm-tls:tls.crt}" }}
{{- end }}
{{- else if ne $tls.clientAuth "none" }}
{{- fail "tls.clientAuth needs tls.secretName" }}
{{- end }}
{{- if $authorizer.enabled }}
{{- if not (or .Values.users.secretName (and (ne $tls.clientAuth "none") $authorizer.superUsers)) }}
{{- fail "authorizer.enabled needs users.secretName, or tls.clientAuth and the subject of the nodes' certificate in authorizer.superUsers" }}
{{- end }}
{{- $_ := set $config "authorizer.class.name" "org.apache.kafka.metadata.authorizer.StandardAuthorizer" }}
{{- with $authorizer.superUsers }}
{{- $_ := set $config "super.users" (join ";" . | replace "\\" "\\\\") }}
{{- end }}
{{- else if or $authorizer.superUsers $authorizer.allow }}
{{- fail "authorizer.superUsers and authorizer.allow need authorizer.enabled" }}
{{- end }}
{{- $config = mergeOverwrite $config .Values.config }}
{{- if and $authorizer.enabled (not (get $config "authorizer.class.name")) }}
{{- fail "authorizer.enabled is set, so authorizer.class.name in config must not be empty" }}
{{- end }}
{{- if and $tls.secretName (not $tls.keystoreKey) }}
{{- $_ := set $config "config.providers" (list (get $config "config.providers") "tls" | compact | join ",") }}
{{- end }}
{{- /* Without this check, listeners of `config` could stay open next to a Secret for TLS. */}}
{{- $protocols := get $config "listener.security.protocol.map" | nospace | upper | splitList "," }}
{{- range get $config "listeners" | nospace | upper | splitList "," | compact }}
{{- $own := splitList ":" . | first }}
{{- if and $tls.secretName (not (or (has (printf "%s:SSL" $own) $protocols) (has (printf "%s:SASL_SSL" $own) $protocols))) }}
{{- fail (printf "tls.secretName is set, so listener.security.protocol.map in config must give listener %s SSL or SASL_SSL" $own) }}
{{- end }}
{{- end }}
{{- if .Values.external.enabled }}
{{- include "klamm.addExternal" (dict "config" $config "listener" $listener "values" .Values) }}
{{- end }}
{{- /* fromJson would round a large integer. */}}
{{- range $key, $value := $config }}
{{- /* Helm reads the numbers of a values file as floats, which are exact below 2^53. */}}
{{- if and (kindIs "float64" $value) (ge (maxf $value (subf 0 $value)) 9007199254740992.0) }}
{{- fail (printf "Helm rounds the large number of %s in config: put it in quotes" $key) }}
{{- end }}
{{- $_ := set $config $key (kindIs "string" $value | ternary $value (toJson $value)) }}
{{- end }}
{{- toJson $config }}
{{- end }}

{{/* Adds the listener EXTERNAL to .config, with the security of .listener. */}}
{{- define "klamm.addExternal" -}}
{{- $config := .config }}
{{- $listeners := get $config "listeners" }}
{{- $map := get $config "listener.security.protocol.map" | default (printf "%s:PLAINTEXT,CONTROLLER:PLAINTEXT" .listener) }}
{{- if regexMatch "(^|,)EXTERNAL:|:9094(,|$)" (printf "%s,%s" $listeners $map | nospace | upper) }}
{{- fail "external.enabled adds the listener EXTERNAL on port 9094: remove that name and port from the listeners and the protocol map" }}
{{- end }}
{{- $protocol := "PLAINTEXT" }}
{{- range $map | nospace | upper | splitList "," }}
{{- if hasPrefix (printf "%s:" $.listener) . }}{{ $protocol = splitList ":" . | last }}{{ end }}
{{- end }}
{{- $key := "listener.name.external.ssl.client.auth" }}
{{- with get $config $key | default (get $config (printf "listener.name.%s.ssl.client.auth" (lower .listener))) }}
{{- $_ := set $config $key . }}
{{- end }}
{{- $certificates := get $config $key | default (get $config "ssl.client.auth") }}
{{- if not (or .values.external.allowInsecure (eq $protocol "SASL_SSL") (and (eq $protocol "SSL") (eq $certificates "required"))) }}
{{- fail "external.enabled needs tls.secretName, and users.secretName or tls.clientAuth=required. On a trusted network, set external.allowInsecure=true" }}
{{- end }}
{{- $_ := set $config "listeners" (printf "%s,EXTERNAL://:9094" $listeners) }}
{{- $_ := set $config "listener.security.protocol.map" (printf "%s,EXTERNAL:%s" $map $protocol) }}
{{- end }}

{{/* Formats a dict as Java properties. A line break is part of the value, unless a backslash continues the line. */}}
{{- define "klamm.properties" -}}
{{- range $key, $value := . }}
{{- $value = trimSuffix "\n" $value | replace "\\\n" "\x00" | replace "\n" "\\n" | replace "\x00" "\\\n" }}
{{- include "klamm.ascii" (printf "%s=%s\n" $key $value) }}
{{- end }}
{{- end }}

{{/* Escapes all other characters as UTF-16 code units, as properties are read as ISO-8859-1. */}}
{{- define "klamm.ascii" -}}
{{- $text := . }}
{{- range regexFindAll "[^[:ascii:]]" . -1 | uniq }}
{{- $escape := printf "%+q" . | trimAll "\"" }}
{{- if hasPrefix "\\U" $escape }}
{{- $offset := sub (replace "\\U" "0x" $escape | int) 0x10000 }}
{{- $escape = printf "\\u%04x\\u%04x" (div $offset 0x400 | add 0xd800) (mod $offset 0x400 | add 0xdc00) }}
{{- end }}
{{- $text = replace . $escape $text }}
{{- end }}
{{- $text }}
{{- end }}

{{/* The files of /etc/klamm, as JSON. Nodes beyond the controllers read broker.properties. */}}
{{- define "klamm.files" -}}
{{- $config := include "klamm.config" . | fromJson }}
{{- $controllers := get $config "controller.listener.names" | nospace | upper | splitList "," }}
{{- $listeners := list }}
{{- range get $config "listeners" | nospace | splitList "," }}
{{- if not (has (splitList ":" . | first | upper) $controllers) }}{{ $listeners = append $listeners . }}{{ end }}
{{- end }}
{{- $broker := mergeOverwrite (deepCopy $config) (dict "process.roles" "broker" "listeners" (join "," $listeners)) }}
{{- dict "server.properties" (include "klamm.properties" $config) "broker.properties" (include "klamm.properties" $broker) | toJson }}
{{- end }}
