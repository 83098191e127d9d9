package cli_test

import "testing"

func TestKafkaStreamsGroupsWithoutGroups(t *testing.T) {
	const tool = "kafka-streams-groups --bootstrap-server {b} "
	newShell(t).follow(transcript{
		{tool + "--list", "", "", ""},
		{tool + "--list --state empty,NotReady", "", "GROUP           STATE\n", ""},
		{tool + "--delete --group nothing", "", "\nError: Deletion of some streams groups failed:\n* Group 'nothing' could not be deleted due to: java.lang.IllegalArgumentException: Group 'nothing' does not exist or is not a streams group.\n", ""},
		{tool + "--list --state rebalancing", "", "", "Invalid state list 'rebalancing'. Valid states are: Empty, NotReady, Stable, Assigning, Reconciling, Dead"},
		{tool + "--list --members", "", "", "Option(s) [members] are unavailable given other options on the command line"},
		{tool + "--list --timeout soon", "", "", "Cannot parse argument 'soon' of option timeout"},
		{tool + "--describe", "", "", "Option [describe] takes one of these options: [all-groups], [group]"},
		{tool + "--describe --all-groups --members --offsets", "", "", "Option [describe] takes at most one of these options: [members], [offsets], [state]"},
		{tool + "--delete --group g --input-topic t", "", "", "Kafka Streams does not support topic-specific offset deletion from a streams group."},
		{tool + "--delete-offsets --group g", "", "", "Option [delete-offsets] takes the [group] and one of these options: [all-input-topics], [input-topic]"},
		{tool + "--reset-offsets --group g --all-input-topics --to-latest", "", "", "Option [reset-offsets] takes the option: [execute] or [dry-run]"},
		{tool + "--reset-offsets --dry-run --group g --input-topic t --to-latest --to-earliest", "", "", `Option "[to-earliest]" can't be used with option "[to-latest]"`},
		{tool + "--reset-offsets --dry-run --group g --all-input-topics --to-latest --delete-all-internal-topics", "", "", "Option [delete-all-internal-topics] takes [execute] when [reset-offsets] is used."},
		{tool + "--list --delete --all-groups", "", "", "Command must include exactly one action: --list, --describe, --delete, --reset-offsets, or --delete-offsets."},
	})
}

func TestKafkaStreamsApplicationReset(t *testing.T) {
	s := newShell(t)
	s.cluster.CreateTopic("in", 2)
	s.cluster.CreateTopic("app-counts-changelog", 1)
	s.cluster.CreateTopic("app-words", 1)
	s.cluster.CreateTopic("other-counts-changelog", 1)
	s.run("1\n2\n3\n", "produce", "in", "-p", "0")
	s.commit("app", "in", 2, 0)
	const tool = "kafka-streams-application-reset --bootstrap-server {b} --application-id app "
	const head = "Reset-offsets for input topics [in]\nFollowing input topics offsets will be reset to (for consumer group app)\n"
	const planned = "----Dry run displays the actions which will be performed when running Streams Reset Tool----\n"
	const deleted = "Done.\nDeleting inferred internal topics [app-counts-changelog]\nDone.\n"
	rows := func(first string) string {
		return "Topic: in Partition: 0 Offset: " + first + "\nTopic: in Partition: 1 Offset: 0\n"
	}
	s.follow(transcript{
		{tool + "--dry-run --input-topics in", "", planned + head + rows("0") + deleted, ""},
		{tool + "--dry-run --input-topics in --to-latest", "", planned + head + rows("3") + deleted, ""},
		{tool + "--dry-run --input-topics in --by-duration PT1H", "", planned + head + "Partition 1 from topic in is empty, without a committed record. Falling back to latest known offset.\n" + rows("0") + deleted, ""},
		{tool + "--dry-run --input-topics in --shift-by -1", "", planned + head + "New offset (-1) is lower than earliest offset. Value will be set to 0\n" + rows("1") + deleted, ""},
		{tool + "--dry-run --internal-topics app-words", "", planned + "No input or intermediate topics specified. Skipping seek.\n", "ERROR: java.lang.IllegalArgumentException: Invalid topic specified in the --internal-topics option."},
		{tool + "--input-topics in", "", head + rows("0") + deleted, ""},
		{tool, "", "No input or intermediate topics specified. Skipping seek.\nDeleting inferred internal topics []\nDone.\n", ""},
		{"kafka-consumer-groups --bootstrap-server {b} --reset-offsets --dry-run --group app --all-topics --to-current", "", "\n" + groupResetHead + "\napp             in              0          0\napp             in              1          0\n", ""},
		{tool + "--to-latest --to-earliest", "", "", `Option "[to-earliest]" can't be used with option "[to-latest]"`},
		{"kafka-streams-application-reset --bootstrap-server {b}", "", "", "Missing required option(s) [application-id]"},
	})
	s.join("app", "in")
	s.follow(transcript{
		{tool + "--input-topics in", "", "", "ERROR: java.lang.IllegalStateException: Consumer group 'app' is still active and has following members: "},
	})
}

func TestKafkaStreamsApplicationResetRefusesAProtectedChangelog(t *testing.T) {
	s := newShell(t)
	s.cluster.CreateTopic("in", 1)
	s.cluster.CreateTopic("app-counts-changelog", 1, "deletion.protection.enable", "true")
	s.run("1\n2\n3\n", "produce", "in")
	s.commit("app", "in", 2)
	for _, flags := range []string{"--dry-run", ""} {
		s.tells(1, "kafka-streams-application-reset --application-id app --input-topics in "+flags, "deletion.protection.enable")
	}
	s.tells(0, "group describe app", " 1 record")
}
