package connectors

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
)

// The keys that say where a JDBC source begins a table without an offset.
const (
	initialKey      = "timestamp.initial"    // of Confluent and Millrace; -1 is the time of the start
	aivenInitialKey = "timestamp.initial.ms" // -1 is a millisecond before 1970
)

// otherStart says why the target would begin a table without an offset at another time than the origin, or returns "".
// With timestamp.initial=-1, Millrace's source stores the time at which it began.
func (m Move) otherStart(origin *deployment) string {
	config := m.config(origin)
	if shortClass(origin.class()) != "JdbcSource" || !strings.Contains(config["mode"], "timestamp") {
		return ""
	}
	initial, aiven := strings.TrimSpace(config[initialKey]), strings.TrimSpace(origin.Config[aivenInitialKey])
	if strings.HasPrefix(origin.class(), "io.aiven.") || aiven != "" && !strings.HasPrefix(origin.class(), "io.confluent.") {
		switch ms, _ := strconv.ParseInt(initial, 10, 64); {
		case m.From.java() == m.To.java():
		case m.From.java():
			return laterThanAiven(cmp.Or(aiven, "0"), initial)
		case ms > 0 && m.Changes[aivenInitialKey] == "":
			return fmt.Sprintf("Aiven's source ignores timestamp.initial, so a table without an offset would send its older rows too. "+
				"Add timestamp.initial.ms=%d.", ms)
		}
		return ""
	}
	if _, changed := m.Changes[initialKey]; changed || initial != "-1" || !m.From.java() {
		return ""
	}
	return "With timestamp.initial=-1, Java stores no offset for a table before its first row, and such a table would skip the rows that " +
		"Java has not sent. Add timestamp.initial=MILLISECONDS with the time at which the connector last started on Java; " +
		"a later time can skip rows. Tables with an offset ignore it."
}

// laterThanAiven is otherStart for the values of the two keys. It cannot evaluate a reference to a config provider.
func laterThanAiven(aiven, initial string) string {
	from, err := strconv.ParseInt(aiven, 10, 64)
	to, _ := strconv.ParseInt(initial, 10, 64)
	if to != -1 && (err != nil || to <= max(from, 0)) {
		return ""
	}
	return fmt.Sprintf("Aiven's source begins a table %s ms after 1970. timestamp.initial=%s is later (-1 means now), so a table without "+
		"an offset would skip rows. Add timestamp.initial=%d; without that key all rows are read.", aiven, initial, max(from, 0))
}
