package wire

import "testing"

func TestSetThrottle(t *testing.T) {
	for _, info := range APIs() {
		for version := info.MinVersion; version <= info.MaxVersion; version++ {
			frame := MessageResponse(info.Key, version, 7, NewResponse(info.Key)).Parts[0].Bytes
			if !SetThrottle(frame, info.Key, version, 1234) {
				continue
			}
			_, body, err := ParseResponseHeader(frame[FrameHead:], info.Key, version)
			m := NewResponse(info.Key)
			if err == nil {
				err = Decode(m, version, body)
			}
			if err != nil {
				t.Errorf("%s version %d: %v", info.Key, version, err)
			}
		}
	}
	frame := MessageResponse(KeyMetadata, 12, 7, NewMetadataResponse()).Parts[0].Bytes
	if !SetThrottle(frame, KeyMetadata, 12, 1234) {
		t.Fatal("an answer to Metadata cannot say how long to wait")
	}
	_, body, _ := ParseResponseHeader(frame[FrameHead:], KeyMetadata, 12)
	m := NewMetadataResponse()
	if err := Decode(m, 12, body); err != nil || m.ThrottleTimeMs != 1234 {
		t.Errorf("%d, %v", m.ThrottleTimeMs, err)
	}
	if SetThrottle(MessageResponse(KeyMetadata, 1, 7, NewMetadataResponse()).Parts[0].Bytes, KeyMetadata, 1, 1234) {
		t.Error("version 1 of the answer to Metadata has no such field")
	}
}
