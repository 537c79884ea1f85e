package table

import (
	"math"
	"slices"
	"testing"
)

func TestNumbersAreDisplayedByTheirFormat(t *testing.T) {
	const accounting = `_("$"* #,##0.00_);_("$"* \(#,##0.00\);_("$"* "-"??_);_(@_)`
	const phone = `[<=9999999]###-####;(###) ###-####`
	for _, c := range []struct {
		code        string
		number      float64
		want, other string
	}{
		{"General", 19.989999999999998, "19.99", "19,99"},
		{"", 420777123456, "420777123456", ""},
		{`General" kg"`, -2.5, "-2.5 kg", ""},
		{"0%", 0.15, "15%", "0.15"},
		{"0.0 %", 0.0725, "7.3 %", "7,3 %"},
		{"0.00", 1.005, "1.01", "1.005"},
		{"0.00", -0.001, "0.00", ""},
		{"#.0#", 0.5, ".5", ""},
		{".00", 12.5, "12.50", ""},
		{"#,##0.00", 12500.5, "12,500.50", "12.500,50"},
		{`#,##0.00\ [$€-407]`, 15125.605, "15,125.61 €", "15 125,61 €"},
		{`#,##0\ "Kč";[Red]\-#,##0\ "Kč"`, -1234567.5, "-1,234,568 Kč", ""},
		{`0.0,,"M"`, 12_340_000, "12.3M", "12340000"},
		{`000\ 00`, 1100, "011 00", ""},
		{accounting, -5, "$ (5.00)", ""},
		{accounting, 0, "$ -", ""},
		{";;;", 7, "", "7"},
		{`DD\.MM\.YYYY`, 46433, "15.02.2027", "2027-02-15"},
		{builtInFormats["14"], 46433, "2027-02-15", "15.02.2027"},
		{`[$-F800]dddd\,\ mmmm\ dd\,\ yyyy`, 46433, "Monday, February 15, 2027", ""},
		{"m/d/yy h:mm AM/PM;@", 46433.5, "2/15/27 12:00 PM", ""},
		{"hh:mm", 0.35416666666666663, "08:30", ""},
		{"[h]:mm:ss", 1.5, "36:00:00", ""},
		{"mm:ss.0", 61.5 / 86400, "01:01.5", ""},
		{"yyyy", -1, "-1", ""},
		{"# ?/?", 0.5, "0.5", ""},
		{"0.00E+00", 1500, "1500", ""},
		{`[>999]0,"k";0`, 1500, "2k", "1500"},
		{`[>999]0,"k";0`, -5, "-5", ""},
		{`[>999]0,"k";[=0]"-";0`, -5000, "-5000", ""},
		{`[>999]0,"k";(0);0.0`, -5, "(5)", ""},
		{`[>999]0,"k";(0);0.0`, 5, "5.0", ""},
		{`[Red][<-9.5](0);0`, -10, "(10)", ""},
		{`[<>1]0" days";0" day"`, 1, "1 day", ""},
		{`[=1]"yes";[=0]"no"`, 2, "2", ""},
		{`[>x]0.0`, 2, "2", ""},
		{"0.0;@", -2, "-2.0", ""},
		{phone, 2125550188, "(212) 555-0188", "2125550188"},
		{phone, 9999999, "999-9999", ""},
		{`#,##0.00\ [$Kč-405]`, 55432.1, "55,432.10 Kč", "55432,10 Kč"},
		{"#,##0.00", 55432.1, "55,432.10", "55432.10"},
		{`[$-405]d\.\ mmmm\ yyyy`, 46470, "24. března 2027", "24.3.2027"},
		{`[$-cs-CZ]ddd mmmm yy;@`, 46470, "st Březen 27", ""},
		{`[$-1010405]d-mmm`, 46470, "24-bře", ""},
		{`[$-407]dddd, d. mmmm yyyy`, 46470, "Mittwoch, 24. März 2027", ""},
		{`[$-C07]mmm yy`, 46470, "Mrz 27", ""},
		{`[$-de-DE]mmmm`, 46470, "März", ""},
		{`[$-en-US]ddd d mmm, mmmm`, 46470, "Wed 24 Mar, March", ""},
		{`[$-40C]mmmm`, 46470, "March", ""},
	} {
		got, others := parseFormat(c.code).apply(c.number, new(excel).epoch())
		if got != c.want || c.other != "" && !slices.Contains(others, c.other) {
			t.Errorf("%v as %s: got %q and %q, want %q and %q", c.number, c.code, got, others, c.want, c.other)
		}
	}
}

func TestADisplayedNumberIsAlsoSpelledWithoutGrouping(t *testing.T) {
	for _, c := range [][3]string{
		{"55\u00a0432,10 Kč", "55432.1", "55432,10 Kč"},
		{"-1.234.567,125", "-1234567.125", "-1234567,125"},
		{"0.125", "0.125", "0.125"},
		{"call 602 123", "", "call 602 123"},
	} {
		if got := withoutGrouping(c[0], c[1]); got != c[2] {
			t.Errorf("got %q, want %q", got, c[2])
		}
	}
}

func FuzzNumberFormat(f *testing.F) {
	for _, code := range []string{`#,##0.00\ [$€-407];(0%)`, "[hh]:mm:ss.00 am/pm", `"`, "[", "_", `\`, "ſ", "0.0.0,", "d0#",
		"[<=9]0;[=]0", "[$-405]dddd mmm mmmmm"} {
		f.Add(code, 46433.75)
		f.Add(code, -math.MaxFloat64)
	}
	f.Fuzz(func(t *testing.T, code string, number float64) {
		if math.IsNaN(number) || math.IsInf(number, 0) {
			return
		}
		if shown, _ := parseFormat(code).apply(number, new(excel).epoch()); len(shown) > 500*maxFormatBytes {
			t.Errorf("%d bytes", len(shown))
		}
	})
}
