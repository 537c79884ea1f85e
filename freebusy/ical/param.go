package ical

import "strings"

// maxMalformedBytes bounds the search for the end of a malformed parameter value, which keeps parsing linear.
const maxMalformedBytes = 256

// parseLine reads name *(";" param) ":" value. A malformed parameter does not invalidate the property: its value is
// read as the writer most likely meant it, and the line is written back unchanged.
func parseLine(line string) (*Property, error) {
	end := strings.IndexAny(line, ";:")
	if end <= 0 || strings.ContainsAny(line[:end], " \t") {
		return nil, bad("%.40q is not a property", line)
	}
	p := &Property{Name: strings.ToUpper(line[:end]), line: line}
	rest := line[end:]
	for strings.HasPrefix(rest, ";") {
		end := strings.IndexAny(rest[1:], "=;:") + 1
		if end == 0 {
			break
		}
		param := Param{Name: strings.ToUpper(rest[1:end])} // Outlook writes parameters without a value
		for rest = rest[end:]; strings.HasPrefix(rest, "=") || strings.HasPrefix(rest, ","); {
			var value string
			value, rest = cutParamValue(p.Name, param.Name, rest[1:])
			param.Values = append(param.Values, unCaret.Replace(value))
		}
		p.Params = append(p.Params, param)
	}
	value, ok := strings.CutPrefix(rest, ":")
	if !ok {
		return nil, bad("%.40q has no value", line)
	}
	p.Value = value
	return p, nil
}

// cutParamValue splits s after one parameter value. rest is empty or begins with a comma, semicolon or colon.
func cutParamValue(property, param, s string) (value, rest string) {
	quoted, isQuoted := strings.CutPrefix(s, `"`)
	if !isQuoted {
		end := unquotedEnd(property, param, s)
		return s[:end], s[end:]
	}
	if value, rest, ok := strings.Cut(quoted, `"`); ok && rest != "" && strings.IndexByte(",;:", rest[0]) >= 0 {
		return value, rest
	}
	// The value contains quotation marks, perhaps escaped with a backslash, or is not closed.
	for i := 0; i+1 < min(len(quoted), maxMalformedBytes) && quoted[i:i+2] != `="`; i++ {
		if pair := quoted[i : i+2]; pair == `\"` {
			i++
		} else if pair == `";` || pair == `":` {
			return strings.ReplaceAll(quoted[:i], `\"`, `"`), quoted[i+1:]
		}
	}
	end := indexOrEnd(quoted, ";:")
	return strings.ReplaceAll(strings.ReplaceAll(quoted[:end], `\"`, ""), `"`, ""), quoted[end:]
}

func indexOrEnd(s, chars string) int {
	if i := strings.IndexAny(s, chars); i >= 0 {
		return i
	}
	return len(s)
}

// unquotedEnd returns the length of an unquoted parameter value. It includes colons where the form of the property's
// value shows that this has not begun yet, as in TZID=GMT+01:00:20270203T100000 or SENT-BY=mailto:a@x:mailto:b@x.
func unquotedEnd(property, param, s string) int {
	end := indexOrEnd(s, ",;:")
	isAddress := property == "ATTENDEE" || property == "ORGANIZER"
	if end == len(s) || s[end] != ':' || !isAddress && param != "TZID" {
		return end
	}
	for i := end; i < min(len(s), end+maxMalformedBytes); i++ {
		if s[i] != ':' {
			continue
		}
		next := s[i+1 : min(len(s), i+1+len(dateFormat))]
		if isAddress && strings.HasPrefix(strings.ToLower(next), "mailto:") ||
			!isAddress && len(next) == len(dateFormat) && strings.Trim(next, "0123456789") == "" {
			return end + indexOrEnd(s[end:i], ";")
		}
	}
	return end
}
