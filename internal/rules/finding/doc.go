// Package finding is the one catalogue of what can be wrong with a cluster and its services, and the board on which a process
// collects its own findings.
//
//	component ── Source, Begin, Event ────────▸ Board ── List ──▸ doctor, cluster status, the console, /metrics
//	                                              ▴
//	                         catalogue (codes_*.go): severity, delay, remedy ──▸ the alert rules, the manual
//
// A component reports what it sees now. The board adds the time: a condition becomes a finding when it has lasted for the delay of
// its code, and the finding goes when the condition has been absent for Linger. Findings only describe; nothing acts on them.
package finding
