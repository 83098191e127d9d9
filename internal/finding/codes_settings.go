package finding

// NodeSettingOverridden is the finding of a value in a properties file that has no effect, because the cluster's metadata has another.
var NodeSettingOverridden = define(Kind{
	Code:     "node.setting_overridden",
	Severity: Warning,
	Meaning: "A dynamic config overrides a different value in a node's properties file. " +
		"It is a note, unless the cluster's min.insync.replicas is lower than that of the file.",
	Remedy: "To apply the file's value, run `millrace config set cluster {setting}=VALUE`. If it is overridden for this broker alone, run " +
		"`millrace config delete broker {node} {setting}`. Otherwise correct the file of node {node}.",
})
