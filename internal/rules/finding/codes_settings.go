package finding

// NodeSettingOverridden is the finding of a value in a properties file that has no effect, because the cluster's metadata has another.
// Verdict: harmless.
var NodeSettingOverridden = define(Kind{
	Code:     "node.setting_overridden",
	Severity: Warning,
	Meaning: "A dynamic config overrides a different value in a node's properties file. " +
		"It is a note, unless the cluster's min.insync.replicas is lower than that of the file.",
	Remedy: "To apply the file's value, change or delete the dynamic config {setting}. Otherwise correct the file of node {node}.",
})
