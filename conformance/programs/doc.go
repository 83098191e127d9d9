// Package programs runs applications of stream processors and frameworks against Millrace. The table in programs_test.go drives all
// tests, and docs/start/works-with.md reports them. Only the light programs run without LONG. Select one with -run TestKills/flink.
//
// The program in testdata/NAME reads the topic NAME-in, whose keys are words and whose values are ascending numbers. For each record it
// writes "WORD NUMBER" to NAME-out. A stateful program appends how often it has seen the word. It keeps its state in
// its working directory, where Java programs also find client.properties. The other programs read the environment:
//
//	BROKERS             the bootstrap servers
//	SESSION_MS          session.timeout.ms
//	CA_FILE, PASSWORD   if set, the program uses TLS, and authenticates as NAME with SCRAM-SHA-512 or PLAIN
//
// Each test of alerts takes about 25 minutes, and mostly waits. The first run also installs the programs:
//
//	LONG=1 go test -count 1 -v -timeout 90m -run TestAlerts ./programs
package programs
