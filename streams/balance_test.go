package streams

import (
	"encoding/json"
	"testing"
)

func TestScansNeedATokenUnlessAMemberCannotSendOne(t *testing.T) {
	for metadata, open := range map[string]bool{
		`{"process":"p"}`: false, // release 0.5.0
		`{"process":"p","layout":"l","orders":true}`:     true, // release 0.6.0
		`{"process":"p","layout":"l","sendsToken":true}`: false,
	} {
		var says wishes
		if err := json.Unmarshal([]byte(metadata), &says); err != nil {
			t.Fatal(err)
		}
		r := routes{Stores: map[string]int{"rows": 0}, Token: (&partition{said: map[string]wishes{"other": says}}).token()}
		if r.permitsScan("") != open || !r.permitsScan(r.Token) {
			t.Errorf("with the member %s, the token is %q", metadata, r.Token)
		}
	}
	if (routes{}).permitsScan("") {
		t.Error("an instance that has not joined its group permits a scan")
	}
}
