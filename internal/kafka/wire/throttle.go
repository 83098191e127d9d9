package wire

import (
	"encoding/binary"
	"reflect"
	"sync"
)

// SetThrottle writes throttle_time_ms into the frame of a response, and reports whether the response has it in front, as nearly all do.
func SetThrottle(frame []byte, key APIKey, version int16, ms int32) bool {
	at := FrameHead + 4
	if flexibleResponseHeader(key, version) {
		at++
	}
	if !throttlesFirst(key, version) || len(frame) < at+4 {
		return false
	}
	binary.BigEndian.PutUint32(frame[at:], uint32(ms))
	return true
}

type keyVersion struct {
	key     APIKey
	version int16
}

var throttleFirst sync.Map // by keyVersion, whether the response begins with throttle_time_ms

// throttlesFirst finds out what a response begins with, once, by a look at one that has nothing but throttle_time_ms.
func throttlesFirst(key APIKey, version int16) bool {
	if known, ok := throttleFirst.Load(keyVersion{key, version}); ok {
		return known.(bool)
	}
	m := NewResponse(key)
	first := false
	if m != nil {
		if f := reflect.ValueOf(m).Elem().FieldByName("ThrottleTimeMs"); f.IsValid() && f.Kind() == reflect.Int32 {
			f.SetInt(0x7e57ab1e)
			b := m.AppendTo(nil, version)
			first = len(b) >= 4 && binary.BigEndian.Uint32(b) == 0x7e57ab1e
		}
	}
	throttleFirst.Store(keyVersion{key, version}, first)
	return first
}
