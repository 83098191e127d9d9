package finding

import (
	"regexp"
	"strings"
	"testing"
)

func TestEachRowIsComplete(t *testing.T) {
	code := regexp.MustCompile(`^[a-z]+\.[a-z_]+$`)
	for _, kind := range Catalogue() {
		if !code.MatchString(string(kind.Code)) || kind.Severity < Note || kind.Meaning == "" || kind.Remedy == "" {
			t.Errorf("incomplete: %+v", kind)
		}
		if strings.Count(kind.Remedy, "`")%2 != 0 {
			t.Errorf("%s: a command of the remedy has no end", kind.Code)
		}
	}
}

func TestARemedyCanBePasted(t *testing.T) {
	kind := Kind{Remedy: "Run `millrace group describe {group}`."}
	for name, want := range map[string]string{
		"billing":       "billing",
		"eu/billing":    "eu/billing",
		"a b; $(rm x)":  "'a b; $(rm x)'",
		"it's":          "GROUP",
		"a`b":           "GROUP",
		"--delete":      "GROUP",
		"line\nbreak":   "GROUP",
		"\x1b[2Jscreen": "GROUP",
		"":              "GROUP",
	} {
		if got := kind.RemedyFor(Subject("node", "group", "group", name)); got != "Run `millrace group describe "+want+"`." {
			t.Errorf("the group %q gives %q", name, got)
		}
	}
}

func TestASeverityOfALaterReleaseIsUnknown(t *testing.T) {
	for text, want := range map[string]Severity{"note": Note, "error": Error, "fatal": Unknown, "": Unknown} {
		var got Severity
		if err := got.UnmarshalText([]byte(text)); err != nil || got != want {
			t.Errorf("%q is read as %v, %v", text, got, err)
		}
	}
}
