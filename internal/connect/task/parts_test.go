package task

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
)

type partsStep func(*connect.Record) (bool, error)

func (f partsStep) Apply(r *connect.Record) (bool, error) { return f(r) }

func TestLaterTransformsGetThePartsOfARecord(t *testing.T) {
	splitLetters := partsStep(func(r *connect.Record) (bool, error) {
		for _, letter := range r.Value.Str() {
			r.Parts = append(r.Parts, connect.Record{Value: connect.String(string(letter))})
		}
		return true, nil
	})
	double := partsStep(func(r *connect.Record) (bool, error) {
		letter := r.Value.Str()
		if letter == "!" {
			return false, errors.New("no letter")
		}
		r.Value = connect.String(letter + letter)
		return letter != "-", nil
	})
	s := &Spec{Steps: []Step{{Apply: splitLetters}, {Apply: double}}, Health: new(Health), Stats: new(Stats)}
	for text, want := range map[string]string{"a-b": "aabb", "--": "", "a!": "error"} {
		r, got := connect.Record{Value: connect.String(text)}, ""
		if keep, err := s.transform(t.Context(), &r); err != nil {
			got = "error"
		} else if keep {
			for _, part := range r.Parts {
				got += part.Value.Str()
			}
			if err := s.encode(t.Context(), &r, new(kgo.Record)); !errors.Is(err, errPartsRefused) {
				t.Errorf("a source writes the parts of %s: %v", text, err)
			}
		}
		if got != want {
			t.Errorf("%s becomes %q, want %q", text, got, want)
		}
	}
}
