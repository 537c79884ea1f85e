package setting

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// Codec converts between a value and its stored text. The text "" means that the key is absent: Encode returns it to
// remove the key, and Decode returns the default for it. All codecs in this package store the zero value that way.
type Codec[T any] struct {
	Decode func(text string) (T, error)
	Encode func(T) (string, error)
}

// Format returns the codec for a pair of functions that cannot fail.
func Format[T any](parse func(text string) T, format func(T) string) Codec[T] {
	return Codec[T]{
		Decode: func(text string) (T, error) { return parse(text), nil },
		Encode: func(value T) (string, error) { return format(value), nil },
	}
}

// String stores text as it is.
func String[T ~string]() Codec[T] {
	return Format(func(text string) T { return T(text) }, func(value T) string { return string(value) })
}

// Text is the codec for plain text.
var Text = String[string]()

// Flag stores true as the given word, such as "on" or "yes". Any other text is false.
func Flag(word string) Codec[bool] {
	return Format(func(text string) bool { return text == word }, func(isSet bool) string {
		if isSet {
			return word
		}
		return ""
	})
}

// Int stores a decimal integer.
func Int() Codec[int] {
	return zeroIsAbsent(strconv.Atoi, func(n int) (string, error) { return strconv.Itoa(n), nil })
}

// List stores items with a separator between them, and refuses an item that contains it. Empty items are not read.
func List(separator string) Codec[[]string] {
	return zeroIsAbsent(func(text string) ([]string, error) {
		return slices.DeleteFunc(strings.Split(text, separator), func(item string) bool { return item == "" }), nil
	}, func(items []string) (string, error) {
		if i := slices.IndexFunc(items, func(item string) bool { return strings.Contains(item, separator) }); i >= 0 {
			return "", fmt.Errorf("list item %q contains the separator %q", items[i], separator)
		}
		return strings.Join(items, separator), nil
	})
}

// JSON stores a value as encoding/json does. Use a pointer type to distinguish an absent value from an empty one.
func JSON[T any]() Codec[T] {
	return zeroIsAbsent(func(text string) (value T, err error) {
		err = json.Unmarshal([]byte(text), &value)
		return value, err
	}, func(value T) (string, error) {
		text, err := json.Marshal(value)
		return string(text), err
	})
}

func zeroIsAbsent[T any](decode func(string) (T, error), encode func(T) (string, error)) Codec[T] {
	return Codec[T]{
		Decode: func(text string) (zero T, err error) {
			if text == "" {
				return zero, nil
			}
			return decode(text)
		},
		Encode: func(value T) (string, error) {
			if reflect.ValueOf(&value).Elem().IsZero() {
				return "", nil
			}
			return encode(value)
		},
	}
}
