{{/*
Checks of an installation or upgrade. Those that look up the running release find nothing under "helm template", and
Helm does not run any of them for a rollback.
*/}}

{{/* Rejects a first installation that would form no cluster, or could form several. */}}
{{- define "vertebra.checkBootstrap" -}}
{{- $expect := int .Values.bootstrapExpect }}
{{- $nodes := int .Values.nodes }}
{{- if and .Release.IsInstall .Values.join (gt $expect 0) (le $expect $nodes) }}
  {{- fail "bootstrapExpect must count the nodes of all releases, or be 0 to join an existing cluster" }}
{{- end }}
{{- if and .Release.IsInstall (not .Values.join) (or (gt $expect $nodes) (lt $expect (min 3 $nodes))) }}
  {{- fail "bootstrapExpect must equal nodes or be between 3 and nodes, unless join names the nodes of other releases" }}
{{- end }}
{{- end }}

{{/*
Is not empty if the nodes must not form a cluster. Once a release has grown from fewer than three nodes, its join list
names added nodes, which could find each other while the original ones are down. An annotation remembers this.
*/}}
{{- define "vertebra.joinsOnly" -}}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
{{- $seeds := min 3 (int .Values.nodes) }}
{{- $grows := lt (int (dig "spec" "replicas" $seeds $live)) $seeds }}
{{- $hasGrown := and (not .Values.join) (lt (int .Values.bootstrapExpect) $seeds) }}
{{- if or $grows $hasGrown (dig "metadata" "annotations" "vertebra/joins-only" "" $live) }}true{{ end }}
{{- end }}

{{/* Rejects an upgrade that could stop a majority, or that Kubernetes would reject halfway. */}}
{{- define "vertebra.checkUpgrade" -}}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
{{- $running := int (dig "spec" "replicas" 0 $live) }}
{{- $nodes := int .Values.nodes }}
{{- $revision := int .Release.Revision }}

{{- $size := dig "metadata" "annotations" "vertebra/storage-size" .Values.storage.size $live }}
{{- if ne $size .Values.storage.size }}
  {{- fail (printf "Kubernetes cannot change storage.size from %s in place: see \"Larger volumes\" in the manual" $size) }}
{{- end }}

{{- if and (lt $nodes $running) (ne (int .Values.confirm.shrink) $revision) }}
  {{- $advice := "drain and remove their nodes first, and then add --set confirm.shrink" }}
  {{- fail (printf "lowering nodes stops %d pods at once: %s=%d" (sub $running $nodes) $advice $revision) }}
{{- end }}

{{- $kept := int (min $running $nodes) }}
{{- $unready := list }}
{{- range until $kept }}
  {{- $name := printf "%s-%d" $.Release.Name . }}
  {{- $pod := lookup "v1" "Pod" $.Release.Namespace $name }}
  {{- $ready := false }}
  {{- range dig "status" "conditions" list $pod }}
    {{- if and (eq .type "Ready") (eq .status "True") }}{{ $ready = true }}{{ end }}
  {{- end }}
  {{- if or (not $ready) (dig "metadata" "deletionTimestamp" "" $pod) }}{{ $unready = append $unready $name }}{{ end }}
{{- end }}
{{- /* If no pod is ready, there is no majority to protect, and the upgrade may be the repair. */}}
{{- if and $unready (lt (len $unready) $kept) (not (include "vertebra.stopped" .)) (ne (int .Values.confirm.unready) $revision) }}
  {{- $advice := "wait, or check with \"vertebra cluster can-stop\" and add --set confirm.unready" }}
  {{- fail (printf "a rollout could stop a majority while these pods are not ready: %s; %s=%d" (join ", " $unready) $advice $revision) }}
{{- end }}
{{- end }}
