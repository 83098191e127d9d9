package sizing

// term is a number together with the formula that gave it, so the formula that is shown is the one that is computed.
type term struct {
	value float64
	text  string
}

func (a term) times(b term) term { return term{a.value * b.value, a.text + " × " + b.text} }
func (a term) over(b term) term  { return term{a.value / b.value, a.text + " / " + b.text} }
func (a term) half() term        { return term{a.value / 2, "half of " + a.text} }

// sum adds the terms that are not 0, in parentheses if there are several.
func sum(terms ...term) (all term) {
	n := 0
	for _, t := range terms {
		if t.value == 0 {
			continue
		}
		if n++; n > 1 {
			all.text += " + "
		}
		all = term{all.value + t.value, all.text + t.text}
	}
	if n > 1 {
		all.text = "(" + all.text + ")"
	}
	return all
}

func number(n float64) term                        { return term{n, digits(n)} }
func count[N int | float64](n N, noun string) term { return term{float64(n), counted(n, noun)} }
func rate(bytesPerSecond float64) term             { return term{bytesPerSecond, rateText(bytesPerSecond)} }
