package findingtest_test

// components are the parts of the product that work for as long as their process runs. Each has a row that stalls it.
var components = []string{
	"start", "quorum", "metadata", "balancer", // of a node
	"disk", "disk work", "leader", "follower", "cleaner", "uploader", "link", "coordinator", "dead letters", // of a broker
	"backup", "mirror", "connector", "capture", "registry", // services
}
