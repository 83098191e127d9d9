package table

import "testing"

func FuzzPosition(f *testing.F) {
	f.Add(`{"version":1,"writer":"lake","snapshot-id":7,"sequence-number":1,"topics":{"orders":{"id":"a","next":[2,-1,5]},"empty":null}}`)
	f.Fuzz(func(t *testing.T, text string) {
		p, err := parsePosition(text)
		if err != nil || advance(p.Topics, []Range{{Topic: "orders", From: 2, To: 3}}) != nil {
			return
		}
		if next := p.Topics["orders"].Next[0]; next != 3 {
			t.Errorf("the next offset is %d", next)
		}
	})
}
