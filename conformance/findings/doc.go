// Package findings looks for false alarms. Three processes under load go through a roll, get a fourth broker and drain one, while
// `millrace doctor` runs again and again. No finding may be above a note.
//
// FINDINGS_SECONDS sets the length: 40 by default, and 600 if LONG is set. Only a long run keeps a node away, and a move going, for longer
// than the delays of the codes; TestNoFalseAlarm of cmd/millrace/internal/findingtest does so under a false clock.
//
//	FINDINGS_SECONDS=600 go test ./findings -v -timeout 20m
package findings
