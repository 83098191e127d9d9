package tool

import "strings"

// Replaced returns what replaced an option of Kafka's older tools, given without its dashes; "" for any other name.
func Replaced(name string) string {
	switch name {
	case "zookeeper":
		return "--zookeeper was removed together with ZooKeeper: use --bootstrap-server with the address of a broker, such as localhost:9092"
	case "authorizer-properties":
		return "--authorizer-properties zookeeper.connect=… was removed together with ZooKeeper: use --bootstrap-server with the address of a broker, such as localhost:9092"
	case "broker-list":
		return "--broker-list was replaced by --bootstrap-server, which takes the same addresses"
	case "whitelist":
		return "--whitelist was replaced by --include, which takes the same pattern"
	case "new-consumer":
		return "--new-consumer was removed, since there is no other consumer any more: leave it out"
	}
	return ""
}

// ReplacedOption returns what replaced the option of a command line that a tool has refused as unknown.
func ReplacedOption(args []string, refusal string) string {
	for _, word := range args {
		option, _, _ := strings.Cut(word, "=")
		name := strings.TrimLeft(option, "-")
		if advice := Replaced(name); advice != "" && isOption(option) &&
			(strings.Contains(refusal, name+" is not a recognized option") || strings.Contains(refusal, "unrecognized arguments: '"+option)) {
			return advice
		}
	}
	return ""
}
