package card

import (
	"slices"
	"strings"
	"unicode"

	"posthouse/mailstore/access"
)

// role is what a column contains.
type role uint8

const (
	roleUnknown   role = iota
	roleRedundant      // repeats other columns
	roleSetting        // Outlook fills it with a default in every row
	roleLabel          // the kind of the value in a neighboring column
	roleDisplayName
	roleGiven
	roleFamily
	roleFullName
	roleEmail
	rolePhone
	roleMiddle
	rolePrefix
	roleSuffix
	roleNickname
	roleCompany
	roleDepartment
	roleJobTitle
	roleBirthday
	roleNote
	roleWebsite
	roleCategories
	// The components of a postal address, in the order of the ADR property.
	roleBox
	roleExtended
	roleStreet
	roleCity
	roleRegion
	rolePostalCode
	roleCountry
	roleFormatted // a whole postal address
	roleCount
)

// maxHeadingBytes separates headings from text that merely mentions one.
const maxHeadingBytes = 100

// exactHeadings are the headings of Outlook (in English, German and Czech), Google and Thunderbird,
// and common ones in hand-made lists, as normalized by headingWords.
var exactHeadings = byHeading(map[role]string{
	roleGiven:    "first name,firstname,given name,forename,vorname,jmeno,krestni jmeno",
	roleFamily:   "last name,lastname,family name,surname,nachname,familienname,prijmeni",
	roleMiddle:   "middle name,additional name,weitere vornamen,dalsi jmeno,prostredni jmeno,2 krestni jmeno",
	rolePrefix:   "title,name prefix,prefix,anrede,titel,titul,osloveni",
	roleSuffix:   "suffix,name suffix,titul za jmenem,za prijmenim",
	roleFullName: "name,full name,fullname,display name,contact name,jmeno a prijmeni,cele jmeno,vollstandiger name,anzeigename",
	roleNickname: "nickname,spitzname,prezdivka",
	roleCompany: "company,company name,organization name,organization 1 name,organisation,organization,firma,unternehmen,spolecnost," +
		"organizace",
	roleDepartment: "department,organization department,organization 1 department,abteilung,oddeleni",
	roleJobTitle:   "job title,jobtitle,organization title,organization 1 title,position,funkce,pozice,pracovni funkce,pracovni pozice",
	roleBirthday:   "birthday,birth date,birthdate,date of birth,dob,geburtstag,geburtsdatum,narozeniny,datum narozeni",
	roleNote:       "notes,note,notizen,notiz,poznamky,poznamka",
	roleCategories: "categories,category,labels,group membership,groups,group,kategorien,kategorie,gruppe,gruppen,skupina,skupiny",
	roleRedundant:  "file as,initials,initialen,inicialy",
	roleSetting:    "priority,private,sensitivity,gender,prioritat,privat,vertraulichkeit,geschlecht,priorita,soukrome,utajeni,pohlavi",
})

// qualifiedHeadings are what remains of a heading without its numbers and qualifiers.
var qualifiedHeadings = byHeading(map[role]string{
	roleWebsite:    "web page,website,web,url,homepage,webseite,webova stranka",
	roleBox:        "po box,postfach,postovni prihradka",
	roleExtended:   "extended",
	roleStreet:     "street,strasse,ulice",
	roleCity:       "city,town,ort,stadt,mesto,obec",
	roleRegion:     "state,region,province,state province,bundesland,bundesland kanton,kraj,okres",
	rolePostalCode: "postal code,postcode,zip,zip code,zipcode,postleitzahl,plz,psc",
	roleCountry:    "country,country region,land,land region,zeme",
	roleFormatted:  "formatted",
})

func byHeading(lists map[role]string) map[string]role {
	roles := map[string]role{}
	for r, list := range lists {
		for heading := range strings.SplitSeq(list, ",") {
			roles[heading] = r
		}
	}
	return roles
}

// kindPrefixes are the beginnings of the words that name a kind, in order of precedence.
var kindPrefixes = []struct {
	kind     string
	prefixes []string
}{
	{Fax, []string{"fax", "telefax"}},
	{Mobile, []string{"mobil", "handy", "cell"}},
	{Work, []string{"business", "work", "company", "geschaft", "firma", "firmen", "arbeit", "zam", "prac", "spolecnost"}},
	{Home, []string{"home", "personal", "privat", "dom", "bydliste"}},
}

var (
	addressWords = []string{"address", "adresse", "adresa", "anschrift"}
	// otherWords qualify a heading without giving it a kind. R and e come from "Weiteres/r".
	otherWords = []string{"other", "weitere", "weiterer", "weiteres", "r", "e", "jina", "jine", "jiny"}
	// specialPhones begin a word in the heading of a number that needs its heading as a label.
	specialPhones = []string{"assist", "asist", "callback", "ruckmeldung", "zpetne", "car", "auto", "auta", "isdn", "pager", "operator",
		"radio", "tty", "horbehinderte", "neslysici", "telex", "dalnopis"}
	// phonesWithoutKeyword are the headings of numbers that do not say so.
	phonesWithoutKeyword = []string{"callback", "ruckmeldung", "zpetne volani", "isdn", "pager", "operator", "pro neslysici", "telex",
		"dalnopis"}
	// defaultSettings are the values of roleSetting columns that the user did not enter.
	defaultSettings = []string{"normal", "false", "unspecified", "falsch", "aus", "keine angabe", "normalni", "stredni", "nezname",
		"nepravda"}
)

// headingWords splits a heading or label into words without capitals and accents.
func headingWords(text string) []string {
	text = strings.ReplaceAll(strings.ReplaceAll(" "+access.Fold(text), "e-mail", "email"), " e mail", " email")
	return strings.FieldsFunc(text, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
}

func hasWord(words []string, prefixes ...string) bool {
	return slices.ContainsFunc(words, func(word string) bool {
		return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(word, prefix) })
	})
}

func kindOfWords(words ...string) string {
	for _, k := range kindPrefixes {
		if hasWord(words, k.prefixes...) {
			return k.kind
		}
	}
	return ""
}

type column struct {
	heading string // as in the file
	words   string // the normalized heading
	role    role
	kind    string // a kind of Line, or a custom label
	// key is shared by the columns of one postal address, and by a value and its label.
	key string
}

func columnOf(heading string) column {
	if len(heading) > maxHeadingBytes || strings.Contains(heading, "@") {
		return column{heading: heading}
	}
	words := headingWords(heading)
	c := column{heading: heading, words: strings.Join(words, " ")}
	if c.role = exactHeadings[c.words]; c.role != roleUnknown || len(words) == 0 {
		return c
	}
	c.kind, c.key = kindOfWords(words...), strings.TrimSuffix(c.words, " value")
	last, isEmail := words[len(words)-1], hasWord(words, "email") || slices.Contains(words, "mail")
	switch {
	case hasWord(words, "phonetic", "yomi"):
	case last == "type" || last == "label": // Google's "Phone 1 - Label" accompanies "Phone 1 - Value"
		c.role, c.key = roleLabel, strings.Join(words[:len(words)-1], " ")
	case isEmail && hasWord(words, "typ"):
		c.role = roleRedundant
	case isEmail && hasWord(words, "display", "angezeigter", "zobrazovane"):
		c.role = roleDisplayName
	case isEmail:
		c.role = roleEmail
	case strings.Contains(c.words, "phone") || strings.Contains(c.words, "telefon") || c.kind == Fax || c.kind == Mobile ||
		slices.Contains(words, "tel") || slices.Contains(phonesWithoutKeyword, c.words):
		if c.role = rolePhone; c.kind == "" && hasWord(words, specialPhones...) {
			c.kind = replaceControls(heading)
		}
	default:
		c.setQualifiedRole(words)
	}
	return c
}

// setQualifiedRole recognizes headings such as "Home Street 2" and "Address 1 - City".
func (c *column) setQualifiedRole(words []string) {
	var rest []string
	isAddress, key := false, c.kind
	for i, word := range words {
		switch {
		case slices.Contains(addressWords, word):
			isAddress = true
		case unicode.IsDigit(rune(word[0])):
			if i > 0 && words[i-1] == "address" && i < len(words)-1 {
				key += "address " + word
			}
		case slices.Contains(otherWords, word):
			key = "other"
		case word != "value" && (kindOfWords(word) == "" || word == "homepage"):
			rest = append(rest, word)
		}
	}
	c.role = qualifiedHeadings[strings.Join(rest, " ")]
	isSecondLine := slices.Contains([]string{"2", "3"}, words[len(words)-1]) || strings.HasPrefix(c.words, "ulice 2") ||
		strings.HasPrefix(c.words, "ulice 3")
	if isAddress && len(rest) == 0 {
		c.role = roleFormatted
	}
	if isSecondLine && (c.role == roleStreet || c.role == roleFormatted) {
		c.role = roleExtended
	}
	if c.role >= roleBox {
		c.key = key
	}
}

// rateHeadings returns how many cells are known headings, or 0 if none of them identifies a contact.
func rateHeadings(cells []string) (known int) {
	identifies := false
	for _, cell := range cells {
		if r := columnOf(cell).role; r != roleUnknown {
			known++
			identifies = identifies || r >= roleGiven && r <= rolePhone
		}
	}
	if !identifies {
		return 0
	}
	return known
}

// columnsOf interprets a row of headings. Some headings depend on the others.
func columnsOf(headings []string) []column {
	columns := make([]column, len(headings))
	var has [roleCount]bool
	for i, heading := range headings {
		columns[i] = columnOf(heading)
		has[columns[i].role] = true
	}
	for i := range columns {
		c := &columns[i]
		exists := func(matches func(column) bool) bool { return slices.ContainsFunc(columns, matches) }
		switch {
		case c.words == "name" && has[roleGiven] && !has[roleFamily]: // "Name" and "Vorname"
			c.role = roleFamily
		case c.words == "jmeno" && !has[roleFamily] && !has[roleFullName]:
			c.role = roleFullName
		case c.words == "ort" && exists(func(o column) bool { return o.words == "weiterer ort" }): // Outlook's "Location"
			c.role = roleUnknown
		case c.role == roleCountry && slices.ContainsFunc(columns[i+1:], func(o column) bool { return o.role == roleCountry && o.key == c.key }):
			c.role = roleRegion // Czech Outlook calls both "Země"
		case c.role == roleLabel && strings.HasPrefix(c.words, "email"):
		case c.role == roleLabel && !exists(func(o column) bool { return o.role > roleLabel && o.key == c.key }):
			c.role = roleUnknown
		}
	}
	return columns
}
