package main

import (
	"slices"
	"testing"
)

// `helm template` looks nothing up, so a template of the test passes the installed ConfigMap.
func TestChartAppliesAChangedMinISR(t *testing.T) {
	chartForHelm(t)
	files, err := currentChart()
	call := `{kind: ConfigMap, apiVersion: v1, metadata: {name: call}, ` +
		`data: {set: "{{ include "millrace.changedMinISR" (list . .Values.global) }}"}}`
	chart := packChart(t, append(slices.Clone(files), entry{name: "templates/call.yaml", data: []byte("# test\n" + call)}), err)
	synced, err := helmTemplate(t, chart, "nodes: {settings: {min.insync.replicas: 3}}")
	if err != nil || synced["Job/millrace-min-isr"] != nil {
		t.Errorf("a sync by Argo CD would replace the cluster default, or fail: %v", err)
	}
	for _, c := range []struct{ installed, settings, want string }{
		{"2", "", ""},
		{"2", "min.insync.replicas: 3", "min.insync.replicas=3"},
		{"3", "min: {insync: {replicas: 3}}", ""},
		{"1", "", "min.insync.replicas=2"},
	} {
		objects, err := helmTemplate(t, chart, "global: {server.properties: min.insync.replicas="+c.installed+"}\n"+
			"nodes: {settings: {"+c.settings+"}}\ntls: {enabled: true, secret: own}", "--is-upgrade")
		if err != nil {
			t.Fatal(err)
		}
		wantText(t, "the change", objects["ConfigMap/call"].json("data"), `"set":"`+c.want+`"`)
		job := objects["Job/millrace-min-isr"]
		if (job != nil) != (c.settings != "") {
			t.Fatalf("with the settings %q the Job is %v", c.settings, job)
		}
		if job != nil {
			for _, want := range []string{`"cluster","min.insync.replicas=3"`, `"secretName":"own"`, `"runAsNonRoot":true`, `"image":`} {
				wantText(t, "the Job", job.json("spec"), want)
			}
		}
	}
}
