package backup

import (
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/admin/transfer"
	"github.com/millrace-io/millrace/internal/services/backup/format"
)

func TestAnErasureExpiresAfterTheLastPackBeforeIt(t *testing.T) {
	r := written(t, 60, 5*time.Minute)
	for point := range r.writer.number - 1 {
		content, keys := format.EncodeErasures(point+1, []format.Erasure{{Point: point + 1}})
		for _, key := range keys {
			must(r.store.Put(t.Context(), key, content))
		}
	}
	must(Expire(t.Context(), r.store, ExpireOptions{}))
	left, oldest := must(format.ReadErasures(t.Context(), r.store)), r.backup().Points[0].Number
	if oldest == 1 {
		t.Fatal("no point has expired")
	}
	same(t, left[0].Point, oldest)
	same(t, int64(len(left)), r.writer.number-oldest)
}

func TestALetterThatIsResentDuringTheCutStaysInThePoint(t *testing.T) {
	before := []transfer.StoredLetter{{ID: 1, Resent: true}, {ID: 2}}
	after := []transfer.StoredLetter{{ID: 1, Offset: 1, Resent: true}, {ID: 2, Offset: 2, Resent: true}, {ID: 3, Offset: 3}, {ID: 4, Topic: "excluded"}}
	same(t, unhandled(before, after, func(topic string) bool { return topic != "excluded" }), []format.Letter{{Offset: 2}, {Offset: 3}})
}
