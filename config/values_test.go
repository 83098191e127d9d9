package config

import (
	"math"
	"strings"
	"testing"
	"time"
)

func TestValues(t *testing.T) {
	table := NewTable(Key{Name: "size", Type: Long, Default: Value("7")}, Key{Name: "wait.ms", Type: Long, Default: Value("-1")}, Key{Name: "age.minutes", Type: Long, Default: Value("2")})
	set := map[string]string{}
	v := table.Values(func(name string) string { return set[name] })
	if size, wait, age := v.Int64("size"), v.Millis("wait.ms"), v.Duration("age.minutes", time.Minute); size != 7 || wait != -time.Millisecond || age != 2*time.Minute || v.Err() != nil {
		t.Errorf("the defaults: %d, %v, %v, %v", size, wait, age, v.Err())
	}
	set["size"], set["age.minutes"] = "8", "9223372036854775807"
	if size, age := v.Int64("size"), v.Duration("age.minutes", time.Minute); size != 8 || age < math.MaxInt64-time.Minute || v.Err() != nil {
		t.Errorf("what is set: %d, %v, %v", size, age, v.Err())
	}
	set["size"], set["wait.ms"] = "many", "soon"
	v.Int64("size")
	v.Millis("wait.ms")
	if err := v.Err(); err == nil || !strings.Contains(err.Error(), "size: ") || !strings.Contains(err.Error(), "wait.ms: ") {
		t.Errorf("what is no number: %v", err)
	}
}

func TestALongValueDoesNotHideTheReason(t *testing.T) {
	key := Key{Name: "topics", Type: String, Valid: In("a")}
	if err := key.Check(strings.Repeat("x", 1<<20)); err == nil || len(err.Error()) > 1000 || !strings.HasSuffix(err.Error(), "want one of a") {
		t.Errorf("%.1100v", err)
	}
}
