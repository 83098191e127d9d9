package replica

import (
	"testing"
	"time"
)

// A coordinator loads up to the end that Bounds returns, and counts its own offsets from there on. So a write that began in the role before
// must have landed by then.
func TestBoundsAwaitTheWriteOfTheRoleBefore(t *testing.T) {
	n, hangs, goOn := hangingNode(t, 1, 0)
	defer n.close()
	n.apply(partitionRecord(idT, 0, 1, 1))
	led, err := n.m.LeaderLog("t", 0, 1)
	if err != nil {
		t.Fatal(err)
	}
	ends := make(chan int64, 1)
	go func() {
		_, end := led.Bounds()
		ends <- end
	}()
	select {
	case end := <-ends:
		t.Errorf("the log's end is %d while a write is under way", end)
		ends <- end
	case <-time.After(100 * time.Millisecond): // it waits for the write, as it should
	}
	close(goOn)
	<-hangs
	check(t, "the end", <-ends, 2)
}
