package connect

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"
)

var (
	fileKey    = Required[string]("file", "The file.", NotEmpty())
	batchKey   = Optional("batch.size", 2000, "Records per batch.", AtLeast(1), AtMost(10000))
	waitKey    = Optional("wait.ms", 5*time.Second, "How long to wait.")
	modeKey    = Optional("mode", "fast", "How.", OneOf("fast", "slow"), Dependents("level"))
	levelKey   = Optional("level", int64(1), "How slow.", VisibleIf(func(c Config) bool { return modeKey.Get(c) == "slow" }))
	listKey    = Optional[[]string]("list", nil, "Some.")
	secretKey  = Optional[Password]("secret", "", "A secret.", NullDefault(), Check(func(p Password) error { return complaintIf(p == "bad", "Weak") }))
	onKey      = Optional("on", false, "Whether.")
	ratioKey   = Optional("ratio", 0.5, "How much.")
	testConfig = ConfigDef{fileKey, batchKey, waitKey, modeKey, levelKey, listKey, secretKey, onKey, ratioKey}
)

func complaintIf(wrong bool, text string) error {
	if wrong {
		return javaError(text)
	}
	return nil
}

func TestConfigGivesTypedValues(t *testing.T) {
	c, err := testConfig.Parse(map[string]string{"name": "n", "file": "/a", "batch.size": " 7 ", "wait.ms": "250", "list": "a, b,c", "on": "TRUE", "secret": "s", "other": "x"})
	if err != nil {
		t.Fatal(err)
	}
	got := fmt.Sprintln(c.Name(), fileKey.Get(c), batchKey.Get(c), waitKey.Get(c), modeKey.Get(c), listKey.Get(c), secretKey.Get(c), onKey.Get(c), ratioKey.Get(c), levelKey.IsSet(c))
	if want := "n /a 7 250ms fast [a b c] [hidden] true 0.5 false\n"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
	task := c.With("part", "1", "file", "/b")
	if fileKey.Get(task) != "/b" || fileKey.Get(c) != "/a" {
		t.Error("With changed the original, or not the copy")
	}
	if under := task.Under("batch."); len(under) != 1 || under["size"] != " 7 " {
		t.Errorf("Under: %v", under)
	}
}

func TestAllErrorsOfAConfigComeAtOnce(t *testing.T) {
	props := map[string]string{"batch.size": "0", "wait.ms": "soon", "mode": "odd", "on": "yes", "secret": "bad", "ratio": "x"}
	_, err := testConfig.Parse(props)
	want := []string{
		`Missing required configuration "file" which has no default value.`,
		"Invalid value 0 for configuration batch.size: Value must be at least 1",
		"Invalid value soon for configuration wait.ms: Not a number of type LONG",
		"Invalid value odd for configuration mode: String must be one of: fast, slow",
		"Invalid value [hidden] for configuration secret: Weak",
		"Invalid value yes for configuration on: Expected value to be either true or false",
		"Invalid value x for configuration ratio: Not a number of type DOUBLE",
	}
	if err == nil || err.Error() != strings.Join(want, "\n") {
		t.Errorf("%v", err)
	}
	if e, ok := errors.AsType[KeyError](err); !ok || e.Key != "file" {
		t.Errorf("the first error is of key %q", e.Key)
	}
	wrong := 0
	for _, r := range testConfig.Validate(props) {
		wrong += len(r.Errors)
		if r.Name == "level" && r.Shown || r.Name == "secret" && r.Default != nil {
			t.Errorf("%+v", r)
		}
	}
	if wrong != len(want) {
		t.Errorf("%d errors by key", wrong)
	}
}

func TestAnyCaseIsOneSpelling(t *testing.T) {
	k := Optional("behavior", "fail", "What happens.", AnyCase("ignore", "fail"))
	c, err := ConfigDef{k}.Parse(map[string]string{"behavior": "IGNORE"})
	if err != nil || k.Get(c) != "ignore" {
		t.Errorf("%q, %v", k.Get(c), err)
	}
	if _, err = (ConfigDef{k}).Parse(map[string]string{"behavior": "Drop"}); err == nil || err.Error() != "Invalid value Drop for configuration behavior: String must be one of: ignore, fail" {
		t.Error(err)
	}
}

func TestErrorsHaveAClass(t *testing.T) {
	err := fmt.Errorf("writing: %w", Retry(io.ErrUnexpectedEOF))
	if !errors.Is(err, ErrRetriable) || errors.Is(err, ErrPoison) || !errors.Is(err, io.ErrUnexpectedEOF) || err.Error() != "writing: unexpected EOF" {
		t.Error(err)
	}
	if Poison(nil) != nil || !errors.Is(Poison(io.EOF), ErrPoison) {
		t.Error("Poison")
	}
}

func TestSpacesAroundAChoiceAreIgnored(t *testing.T) {
	for _, choice := range []Option{OneOf("fail", "skip"), AnyCase("fail", "skip")} {
		key := Optional("mode", "fail", "", choice)
		c, err := ConfigDef{key}.Parse(map[string]string{"mode": " skip\t"})
		if err != nil || key.Get(c) != "skip" {
			t.Errorf("the choice is %q: %v", key.Get(c), err)
		}
		if _, err := (ConfigDef{key}).Parse(map[string]string{"mode": "sk ip"}); err == nil {
			t.Error("a space within a choice is accepted")
		}
	}
}
