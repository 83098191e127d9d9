package schemalog

import (
	"testing"
)

// The key type must be one that Confluent's registry knows, or that registry could not start on the topic.
func TestTheStoredFormOfAMirroredID(t *testing.T) {
	source := logOf([]Record{registered("orders-value", 1, "order")}).Meanings()
	untold := source.Untold(New().Meanings(), "orders", "eu.orders", 1, false)
	const want = `{"keytype":"NOOP","mirrored":{"topic":"eu.orders","id":1,"digest":"0b54849cff24336f"},"magic":0}`
	if len(untold) != 1 || string(untold[0].Key()) != want {
		t.Errorf("got %v, want %s", untold, want)
	}
}

func TestWhatATargetIsToldAboutAnID(t *testing.T) {
	order, refund := registered("orders-value", 1, "order"), registered("refunds-value", 1, "refund")
	told := Record{Key: logOf([]Record{order}).Meanings().Untold(New().Meanings(), "orders", "orders", 1, false)[0].Key(), Value: []byte("{}")}
	for name, c := range map[string]struct {
		source, target []Record
		replicated     bool
		want           int
	}{
		"it has another schema":                      {[]Record{order}, []Record{refund}, true, 1},
		"it has the same":                            {[]Record{order}, []Record{order}, false, 0},
		"it may give out the id later":               {[]Record{order}, nil, false, 1},
		"it will get the source's schema":            {[]Record{order}, nil, true, 0},
		"both clusters use the target's registry":    {[]Record{refund}, []Record{order}, false, 0},
		"each registry has the id for the topic":     {[]Record{order}, []Record{registered("orders-value", 1, "other")}, false, 1},
		"the source's subject may serve any topic":   {[]Record{registered("com.shop.Refund", 1, "refund")}, []Record{order}, false, 1},
		"it was told before":                         {[]Record{order}, []Record{refund, told}, false, 0},
		"that was deleted":                           {[]Record{order}, []Record{refund, told, {Key: told.Key}}, false, 1},
		"the source's records are copies":            {[]Record{refund, told}, []Record{refund}, false, 1},
		"the source's records are copies of its own": {[]Record{refund, told}, []Record{order}, false, 0},
	} {
		if got := logOf(c.source).Meanings().Untold(logOf(c.target).Meanings(), "orders", "orders", 1, c.replicated); len(got) != c.want {
			t.Errorf("%s: got %v, want %d", name, got, c.want)
		}
	}
}
