package i18n

import "testing"

func TestTranslateOperationMessages(t *testing.T) {
	texts := map[string]string{
		"There is no office named %s.":                  "Es gibt keinen Standort namens %s.",
		"%s is %s.":                                     "%s ist %s.",
		"%s cannot be reached.":                         "%s ist nicht erreichbar.",
		"%d person lives there.|%d people live there.":  "Dort lebt %d Person.|Dort leben %d Personen.",
		"%s is away, and cannot be reached. Call them.": "%s ist weg. Anrufen!",
		"and":                       "und",
		"Not yet: %v":               "Noch nicht: %v",
		"No action is needed":       "Es ist nichts zu tun",
		"A. B.":                     "Beides.",
		"%s: %v":                    "%s: %v",
		"Gone: nobody knows. Sorry": "Weg.",
	}
	c := newCatalog(ByCode("de").catalog().texts, texts)
	l := &Language{catalog: func() *catalog { return c }, form: oneOrMany}
	for text, want := range map[string]string{
		"":                                              "",
		"There is no office named Plzeň.":               "Es gibt keinen Standort namens Plzeň.",
		"hq cannot be reached.":                         "hq ist nicht erreichbar.",
		"hq is full.":                                   "hq ist full.",
		"12 people live there.":                         "Dort leben 12 Personen.",
		"1 person lives there.":                         "Dort lebt 1 Person.",
		"twelve people live there.":                     "twelve people live there.",
		"Not yet: hq cannot be reached.":                "Noch nicht: hq ist nicht erreichbar.",
		"Gone: nobody knows. Sorry":                     "Weg.",
		"hq: hq cannot be reached.":                     "hq: hq ist nicht erreichbar.",
		"A. B. hq cannot be reached. Oh!":               "Beides. hq ist nicht erreichbar. Oh!",
		"hq is away, and cannot be reached. Call them.": "hq ist weg. Anrufen!", // no English in place of a value
		"Not yet: hq, brno and praha":                   "Noch nicht: hq, brno und praha",
		"Not yet: Brno, Plzeň město and Anna Malá":      "Noch nicht: Brno, Plzeň město und Anna Malá",
		"Not yet: brno, anna@x and 2 others":            "Noch nicht: brno, anna@x und 2 weitere",
		"ida and petr cannot be reached.":               "ida und petr ist nicht erreichbar.",
		// The period of a title does not end a sentence, and a clause is not matched as a name.
		"Ing. Jan Malý is MUDr. Eva Malá.": "Ing. Jan Malý ist MUDr. Eva Malá.",
		"hq waits, and cannot be reached.": "hq waits, and cannot be reached.",
		// User input is not translated, even if it equals a catalog entry.
		"There is no office named No action is needed.": "Es gibt keinen Standort namens No action is needed.",
	} {
		if got := l.Translate(text); got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
	if got := All[0].Translate("There is no office named x."); got != "There is no office named x." {
		t.Errorf("in English: %q", got)
	}
}
