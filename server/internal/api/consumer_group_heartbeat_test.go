package api

import "testing"

func TestWhichTopicsARegularExpressionSees(t *testing.T) {
	g := newGate(t)
	if !g.call(1).describes()("u") {
		t.Error("without an authorizer a topic is hidden")
	}
	g.o.Authorizer = acls{"t": true}
	if sees := g.call(1).describes(); !sees("t") || sees("u") {
		t.Errorf("t %v, u %v; want only t", sees("t"), sees("u"))
	}
}
