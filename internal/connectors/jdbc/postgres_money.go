package jdbc

import (
	"context"
	"math/big"
	"regexp"
	"slices"
	"strings"
)

// PostgreSQL reads a MONEY in the notation of lc_monetary. With a decimal comma, it takes the point of 12.50 for a separator of thousands,
// and stores 1250. So the sink writes numbers with the locale's decimal point. It leaves other strings, such as $1,000.00, to the database.

var (
	moneyFraction = regexp.MustCompile(`0(\D)(0+)`)
	plainAmount   = regexp.MustCompile(`^[+-]?(?:\d+\.?\d*|\.\d+)(?:[eE][+-]?\d{1,3})?$`)
	// arrayLiteral finds the start of an array, which may state its bounds. arrayItems finds its items, with or without quotes.
	arrayLiteral = regexp.MustCompile(`^\s*(?:\[[^=]*=\s*)?\{`)
	arrayItems   = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|(?:[^{},"\\]|\\.)+`)
)

func (c *columnType) isMoney() bool { return c.declared == "money" || c.declared == "money[]" }

// describeMoney gives the MONEY columns of a table their notation. It asks only if there is one, because some compatible databases lack the type.
func (s *postgresWriter) describeMoney(ctx context.Context, t *target) error {
	var zero string
	for name, c := range t.columns {
		if !c.isMoney() {
			continue
		}
		if zero == "" {
			if err := s.conn.QueryRow(ctx, "SELECT 0::money::text").Scan(&zero); err != nil {
				return err
			}
		}
		t.columns[name] = c.withNotationOf(zero)
	}
	return nil
}

// withNotationOf takes the decimal point and the scale of a MONEY from the text of a zero, such as $0.00.
func (c columnType) withNotationOf(zero string) columnType {
	c.rounds = true
	if m := moneyFraction.FindStringSubmatch(zero); m != nil {
		c.point, c.scale = m[1], len(m[2])
	}
	return c
}

// moneyText writes the numbers of a text in the notation of the column.
func (c *columnType) moneyText(text string) string {
	return replaceAmounts(text, func(number string) string {
		amount, _ := new(big.Rat).SetString(number) // it reads all that plainAmount matches
		return strings.Replace(amount.FloatString(c.scale), ".", c.point, 1)
	})
}

// roundsMoney reports whether a number of a text has more digits than the column keeps.
func (c *columnType) roundsMoney(text string) (rounds bool) {
	replaceAmounts(text, func(number string) string {
		rounds = rounds || c.roundsItem(number)
		return number
	})
	if rounds || c.point == "" || plainAmount.MatchString(text) {
		return rounds
	}
	items := []string{text}
	if arrayLiteral.MatchString(text) {
		items = arrayItems.FindAllString(text, -1)
	}
	return slices.ContainsFunc(items, c.roundsFormatted)
}

// roundsFormatted is roundsMoney for a string in the notation of the column, such as $1.255.
func (c *columnType) roundsFormatted(item string) bool {
	if plainAmount.MatchString(strings.Trim(item, ` "`)) {
		return false
	}
	for _, fraction := range strings.Split(item, c.point)[1:] { // a currency's symbol may have a point too
		digits := fraction[:len(fraction)-len(strings.TrimLeft(fraction, "0123456789"))]
		if len(strings.TrimRight(digits, "0")) > c.scale {
			return true
		}
	}
	return false
}

// replaceAmounts replaces a text that is a number, or the numbers of an array literal. It quotes the latter, because they may get a comma.
func replaceAmounts(text string, replace func(number string) string) string {
	switch {
	case plainAmount.MatchString(text):
		return replace(text)
	case !arrayLiteral.MatchString(text):
		return text
	}
	return arrayItems.ReplaceAllStringFunc(text, func(item string) string {
		if number := strings.Trim(strings.TrimSpace(item), `"`); plainAmount.MatchString(number) {
			return `"` + replace(number) + `"`
		}
		return item
	})
}
