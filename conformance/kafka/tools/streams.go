package tools

func streamsGroups(args string) call {
	return call{tool: "kafka-streams-groups", args: "--bootstrap-server {b} " + args}
}

// traced is why the output of a streams group command that fails is not compared.
const traced = "Kafka's tool prints the trace of the exception to stderr"

func streamsReset(args string) call {
	return call{tool: "kafka-streams-application-reset", args: "--bootstrap-server {b} --application-id {p}g " + args}
}

// The scenarios of streams groups that there are not, and of applications on the classic protocol; streams_test.go has groups.
var streamsScenarios = []scenario{
	{name: "reset of an application", files: map[string]string{"plan.csv": "{p}t,0,3\n{p}t,1,0\n"}, calls: []call{
		topics("--create --topic {p}t --partitions 2"),
		topics("--create --topic {p}g-words-changelog"),
		topics("--create --topic {p}g-out"),
		produce("a\t1\na\t2\na\t3\na\t4\na\t5\n", "--reader-property parse.key=true"),
		consumerGroups("--reset-offsets --execute --group {p}g --topic {p}t --to-latest").unordered(),
		streamsReset("--dry-run --input-topics {p}t").unordered(),
		streamsReset("--dry-run --input-topics {p}t,{p}nothing --to-latest").unordered(),
		streamsReset("--dry-run --input-topics {p}t --shift-by 99").unordered(),
		streamsReset("--dry-run --input-topics {p}t --shift-by -1").unordered(),
		streamsReset("--dry-run --input-topics {p}t --by-duration PT1H").unordered(),
		streamsReset("--dry-run --input-topics {p}t --to-datetime 2020-01-01T00:00:00.000").unordered(),
		streamsReset("--dry-run --input-topics {p}t --from-file {dir}/plan.csv").unordered(),
		streamsReset("--dry-run --intermediate-topics {p}t").unordered(),
		streamsReset("--dry-run --internal-topics {p}g-out"),
		streamsReset("--input-topics {p}t").unordered(),
		streamsReset(""),
		consumerGroups("--describe --group {p}g").unordered(),
		consumerGroups("--delete --group {p}g"),
		topics("--delete --topic {p}t"), topics("--delete --topic {p}g-out"),
	}},
	{name: "streams groups, options", calls: []call{
		{tool: "kafka-streams-groups", args: ""},
		{tool: "kafka-streams-groups", args: "--list"},
		streamsGroups(""),
		streamsGroups("--list"),
		streamsGroups("--list --state"),
		streamsGroups("--list --state stable"),
		streamsGroups("--list --state nonsense").naming("nonsense").differing(inHashOrder),
		streamsGroups("--list --timeout soon"),
		streamsGroups("--list --members").naming("members"),
		streamsGroups("--list --group g").naming("[list]"),
		streamsGroups("--list --describe --all-groups").naming("--delete-offsets"),
		streamsGroups("--nonsense").naming("nonsense"),
		streamsGroups("--describe").naming("[all-groups]"),
		streamsGroups("--describe --group {p}nothing").differing(traced),
		streamsGroups("--describe --group g --members --state").naming("[members]"),
		streamsGroups("--describe --group g --state stable").naming("[state]"),
		streamsGroups("--delete").naming("[all-groups]"),
		streamsGroups("--delete --group g --all-groups").naming("[all-groups]"),
		streamsGroups("--delete --group g --input-topic t").naming("topic-specific"),
		streamsGroups("--delete --group {p}nothing"),
		streamsGroups("--delete-offsets --group g").naming("[input-topic]"),
		streamsGroups("--delete-offsets --group g --group h --all-input-topics").naming("[g, h]"),
		streamsGroups("--delete-offsets --group {p}nothing --all-input-topics").differing(traced),
		streamsGroups("--reset-offsets --group g --all-input-topics --to-latest").naming("[dry-run]"),
		streamsGroups("--reset-offsets --dry-run --all-input-topics --to-latest").naming("[group]"),
		streamsGroups("--reset-offsets --dry-run --group {p}nothing --to-latest").naming("--topic"),
		streamsGroups("--reset-offsets --dry-run --group g --all-input-topics --to-latest --delete-all-internal-topics").naming("[execute]"),
		streamsGroups("--list --delete-internal-topic t").naming("[reset-offsets]"),
		streamsGroups("--list --execute").naming("[reset-offsets]"),
		streamsGroups("--version"),
		{tool: "kafka-streams-application-reset", args: ""},
		{tool: "kafka-streams-application-reset", args: "--dry-run"},
		streamsReset("--to-latest --to-earliest").naming("to-latest").differing(inHashOrder),
	}},
}
