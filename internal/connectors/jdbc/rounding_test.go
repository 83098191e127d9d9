package jdbc

import "testing"

func TestWhichValuesAPostgresColumnRounds(t *testing.T) {
	for _, c := range []struct {
		declared      string
		kept, rounded []string
	}{
		{"numeric(5,-2)", []string{"", "0", "-0.00", "1200", "-1200.00", "1.2E3", "12e2", "NaN"}, []string{"1250", "1", "1200.5", "1.25E3", "100e-1"}},
		{"numeric(5,-2)[]", []string{"{}", `{"100",NULL}`}, []string{`{"100","150"}`}},
		{"interval", []string{"", "00:00:01.123456", "1.1234567 years"}, []string{"PT1.1234567S"}},
		{"interval(1)", []string{"1.25 hours", "P1.25Y", "00:00:01.500"}, []string{"00:00:01.25", "P1.5DT-6.78S", "1.25 seconds", "1.25"}},
		{"interval day to second(0)[]", []string{`{"00:00:01",NULL}`}, []string{`{"00:00:01","00:00:01.5"}`}},
		{"interval day", []string{"", "3 days", "1 year 2 mons -3 days", "P1Y2M3DT0H0M0S", "00:00:00", "1-2"}, []string{"3 04:00", "P1DT1M", "1.5 days"}},
		{"interval year to month", []string{"P1Y2M0DT0H0M0S", "1 year 2 months", "1.5 years"}, []string{"P1M1D", "1 mon 00:00:01"}},
		{"interval year", []string{"P24M", "2-0"}, []string{"P13M", "1-1"}},
		{"interval day to minute[]", []string{`{"3 04:05",NULL,"PT120S","2 minutes"}`}, []string{`{"1 day","-00:01:00.5"}`, "{PT61S}"}},
		{"interval hour", []string{"72:00:00", "PT120M"}, []string{"90 mins"}},
		{"money", []string{"", "12.5", "12.5000", "1.234,56 €", "1,2500 €", "1.2345E7"}, []string{"12.505", "-.001", "1e-3", "1,255 €", "1,255"}},
		{"money[]", []string{`{"1.234,56 €",NULL,"1.25"}`, "{12.5,1}", "{1,255}"}, []string{`{"1","1.255"}`, "{1,1.255}", `{1,"1,255 €"}`}},
	} {
		column := columnType{declared: c.declared, family: postgresFamily(c.declared), array: c.declared[len(c.declared)-1] == ']'}.withPostgresScale()
		if column.isMoney() {
			column = column.withNotationOf("0,00 €")
		}
		for want, texts := range map[bool][]string{false: c.kept, true: c.rounded} {
			for _, text := range texts {
				if column.roundsText(text) != want {
					t.Errorf("%s rounds %q: %t", c.declared, text, !want)
				}
			}
		}
	}
}

func TestMoneyIsWrittenInTheNotationOfTheDatabase(t *testing.T) {
	for _, c := range []struct{ zero, text, want string }{
		{"$0.00", "12.5", "12.50"},
		{"$0.00", "$1,000.00", "$1,000.00"},
		{"0,00 €", "-12.50", "-12,50"},
		{"0,00 €", "010.", "10,00"},
		{"0,00 €", "1.0E7", "10000000,00"},
		{"0,00 €", "1.234,56 €", "1.234,56 €"},
		{"0,00 €", `{"1.5",NULL,"2.25","3,50"}`, `{"1,50",NULL,"2,25","3,50"}`},
		{"0,00 €", "{12.5,1}", `{"12,50","1,00"}`},
		{"0,00 €", `{{ -1.5 ,NULL}, {"1,2.5,3",2e1}}`, `{{"-1,50",NULL}, {"1,2.5,3","20,00"}}`},
		{"0,00 €", `[0:1]={1.5,1.000\,5}`, `[0:1]={"1,50",1.000\,5}`},
		{"0,00 €", "12,5", "12,5"},
		{"$0.00", "1,000.50", "1,000.50"},
		{"$0.00", "1,000,000.5", "1,000,000.5"},
		{"0 kr", "12.00", "12"},
		{"KD 0.000", "1.125", "1.125"},
	} {
		column := columnType{declared: "money"}.withNotationOf(c.zero)
		if got := column.moneyText(c.text); got != c.want {
			t.Errorf("%s is %s where zero is %s, want %s", c.text, got, c.zero, c.want)
		}
	}
}
