// Package pipeline runs the filters and outputs of a Logstash pipeline over records.
//
// [Parse] makes a tree of the text, and [Compile] makes a closure of each filter and condition. A filter has one file, with a table of its
// options; validation and docs/connect/pipelines.md are made from these tables.
//
// A pipeline has one event, and reuses its memory. Texts in it point into the record or into the event's buffer, so a filter that keeps a
// text beyond one event must clone it.
//
// Where Logstash raises an exception, the event gets a fault, and ignores all changes from then on. So a filter does not check each
// step. A filter whose original rescues exceptions turns the fault into its tags. Any other fault stops Logstash's pipeline; here it is the
// error of one record.
//
// An event has an account of memory and steps (limits.go). Nodes, texts and matches charge it, so a filter adds a charge only for a loop of
// its own. An exhausted account is always the error of the record.
//
// Logstash turns values into text by Java's rules in some places and by Ruby's in others. javatext.go and rubytext.go have both.
package pipeline
