package command

import (
	"bytes"
	"testing"
)

func TestScreen(t *testing.T) {
	for text, want := range map[string]string{
		"plain\ttext\n":             "plain\ttext\n",
		"\x1b]0;x\x07\n":            `\x1b]0;x\x07` + "\n",
		"one\r\ntwo\rthree\n":       "one\r\ntwo" + `\r` + "three\n",
		"Grüße, 日本 🦊 ¢\n":           "Grüße, 日本 🦊 ¢\n",
		"\u009b2J\x9b2J\x7f\xff\n":  `\u009b2J\x9b2J\x7f\xff` + "\n",
		"\xe2\x82\x1b[2J\xc2\x1b\n": "\xe2\x82" + `\x1b[2J` + "\xc2" + `\x1b` + "\n",
		EraseLine + "12 %":          `\r\x1b[K12 %`,
	} {
		for size := 1; size <= len(text); size++ { // a character may come in several writes
			var out bytes.Buffer
			s := &screen{out: &out}
			for part := []byte(text); len(part) > 0; part = part[min(size, len(part)):] {
				if n, err := s.Write(part[:min(size, len(part))]); n != min(size, len(part)) || err != nil {
					t.Fatal(n, err)
				}
			}
			if out.String() != want {
				t.Errorf("%q in writes of %d bytes is shown as %q, want %q", text, size, out.String(), want)
			}
		}
	}
	var out bytes.Buffer
	progress := &screen{out: &out, erasing: true}
	progress.Write([]byte(EraseLine + "12 %"))
	progress.Write([]byte("x" + EraseLine))
	if want := EraseLine + `12 %x\r\x1b[K`; out.String() != want {
		t.Errorf("%q, want %q", out.String(), want)
	}
}
