package http

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
)

func TestTheErrorForAHeaderDoesNotQuoteIt(t *testing.T) {
	c, err := connect.ConfigDef{headers, separator}.Parse(map[string]string{"headers": "Authorization:Bearer 12|s3cr3t"})
	if err != nil {
		t.Fatal(err)
	}
	_, err = parseHeaders(c, headers, separator)
	if err == nil || strings.Contains(err.Error(), "s3cr3t") || !strings.Contains(err.Error(), "entry 2") {
		t.Error(err)
	}
}

func TestTooManyRewritesAreRefused(t *testing.T) {
	list := strings.Repeat("a~", maxRewrites) + "a"
	c, err := connect.ConfigDef{}.Parse(map[string]string{"regex.replacements": list})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := newRewrites(c, list); err == nil || !strings.Contains(err.Error(), "more than 1000") {
		t.Error(err)
	}
}
