package work

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
)

func TestAnAccountEndsAtItsLimits(t *testing.T) {
	for what, charge := range map[string]func(*Account, int) bool{"memory": (*Account).Take, "steps": (*Account).Step} {
		a := &Account{Bytes: 200_000, Steps: 200_000}
		for range 2 {
			if !charge(a, 1) || !charge(a, 199_999) || charge(a, 1) {
				t.Fatalf("%s: the limit is not 200,000", what)
			}
			if e, _ := errors.AsType[*Exhausted](a.Err()); e == nil || e.What != what || a.Take(0) || a.Step(0) || a.Hold(0) {
				t.Fatalf("%s: the account does not stay exhausted: %v", what, a.Err())
			}
			a.Reset()
		}
		if !charge(new(Account), 1<<30) {
			t.Errorf("%s: the zero value has a limit", what)
		}
	}
}

func TestCheckIsRareAndEndsTheUnit(t *testing.T) {
	checks := 0
	a := &Account{Check: func() error {
		if checks++; checks == 3 {
			return context.Canceled
		}
		return nil
	}}
	for a.Reset(); a.Step(100); {
	}
	if a.Err() != context.Canceled || a.Stepped()/checkSteps != 3 {
		t.Errorf("%v after %d steps", a.Err(), a.Stepped())
	}
}

func TestOneAccountOverdrawsAndTheOthersWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 1 << 20
		node := NewPool(2*size, nil)
		pool := NewPool(size, node)
		ctx, cancel := context.WithCancel(t.Context())
		account := func() *Account { return &Account{Pool: pool, Free: 100, Context: ctx} }
		first, second, third, small := account(), account(), account(), account()
		if !first.Hold(size) || !second.Hold(5*size) || node.Used() != size-100 {
			t.Fatalf("the node has lent %d bytes", node.Used())
		}
		held := make(chan bool, 1)
		go func() { held <- third.Hold(size) }()
		if synctest.Wait(); len(held) > 0 || !pool.Short() || !small.Hold(100) {
			t.Fatal("only the third large account should wait")
		}
		if second.Hold(100); !<-held {
			t.Fatal(third.Err())
		}
		go func() { held <- second.Hold(size) }()
		if cancel(); <-held || second.Err() != context.Canceled {
			t.Fatalf("the wait ended with %v", second.Err())
		}
		for _, a := range []*Account{first, second, third} {
			a.Reset()
		}
		if node.Used() != 0 || len(pool.overdraft) != 0 {
			t.Errorf("%d bytes and %d overdrafts were not returned", node.Used(), len(pool.overdraft))
		}
	})
}
