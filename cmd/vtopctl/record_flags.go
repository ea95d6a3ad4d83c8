package main

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vtop-log/vtop/cmd/internal/byteform"
	"github.com/vtop-log/vtop/cmd/internal/records"
)

// This file reads the flags that topic produce and topic consume share.

// headerArg reads the value of --header.
func headerArg(cmd *cobra.Command, text string) (records.Header, error) {
	h, warning, err := records.ParseHeader(text)
	if warning != "" {
		warnf(cmd, "--header %s; for another meaning, write one --header NAME=VALUE for each header", warning)
	}
	if err != nil {
		return h, usagef("%w", err)
	}
	return h, nil
}

// checkSwallowedFlags finds a flag that has become the value of another, as in --key $k --tombstone with an empty
// variable.
func checkSwallowedFlags(cmd *cobra.Command, args []string) error {
	lookup := func(arg string) *pflag.Flag {
		if name, long := strings.CutPrefix(arg, "--"); long {
			return cmd.Flags().Lookup(name)
		} else if len(arg) == 2 && arg[0] == '-' {
			return cmd.Flags().ShorthandLookup(arg[1:])
		}
		return nil
	}
	for i := 1; i < len(args); i++ {
		f := lookup(args[i-1])
		if f == nil || f.NoOptDefVal != "" {
			continue
		}
		if name, _, _ := strings.Cut(args[i], "="); lookup(name) != nil {
			return usagef("the value of --%s is the flag %s: is a variable empty? If you mean it, write --%[1]s=%[2]s",
				f.Name, args[i])
		}
		i++
	}
	return nil
}

// separatorFlag reads the escapes \t, \n, \r, \0, \\ and \xFF, which are hard to type in a shell. It returns nil if the
// flag is not set.
func separatorFlag(cmd *cobra.Command, flag, text string) (out []byte, _ error) {
	if !cmd.Flags().Changed(flag) {
		return nil, nil
	}
	out = []byte{}
	for rest := text; rest != ""; {
		switch {
		case strings.HasPrefix(rest, `\0`) && (len(rest) == 2 || rest[2] < '0' || rest[2] > '7'):
			out, rest = append(out, 0), rest[2:]
		case rest[0] == '\\' && len(rest) > 1:
			c, _, tail, err := strconv.UnquoteChar(rest, 0)
			if err != nil || c > 0xFF {
				return nil, usagef(`--%s %s: want text with the escapes \t, \n, \r, \0, \\ or \xFF`, flag, text)
			}
			out, rest = append(out, byte(c)), tail
		default:
			out, rest = append(out, rest[0]), rest[1:]
		}
	}
	if len(out) == 0 && cmd.Name() == "produce" {
		return nil, usagef("--%s is empty", flag)
	}
	return out, nil
}

// Each flag that takes bytes has a variant for each form in which vtop shows them, such as --key-hex.

var formExamples = map[byteform.Form]string{
	byteform.Hex:     `in hexadecimal, such as 00ff or "hex 00 ff"`,
	byteform.Base64:  "in base64, as -o json shows binary data",
	byteform.Escaped: `with escapes such as \x00, as the table shows binary data`,
}

// addByteFlags adds the variants of flags. The help lists those of --key, and says that the others have them too.
func addByteFlags(cmd *cobra.Command, names ...string) {
	for _, name := range names {
		for _, form := range byteform.Encoded {
			variant, usage := variantOf(name, form), fmt.Sprintf("--%s %s", name, formExamples[form])
			if name == "header" {
				cmd.Flags().StringArray(variant, nil, usage)
			} else {
				cmd.Flags().String(variant, "", usage)
			}
			cmd.Flag(variant).Hidden = name != "key"
		}
	}
}

func variantOf(flag string, form byteform.Form) string { return flag + "-" + string(form) }

// encodedFlag returns the bytes of the variant of a flag that was given, or nil.
func encodedFlag(cmd *cobra.Command, name string) (data []byte, err error) {
	given := ""
	if cmd.Flags().Changed(name) {
		given = name
	}
	for _, form := range byteform.Encoded {
		variant := variantOf(name, form)
		if !cmd.Flags().Changed(variant) {
			continue
		} else if given != "" {
			return nil, usagef("--%s and --%s are the same flag in two forms: choose one", given, variant)
		}
		text := cmd.Flag(variant).Value.String()
		given = variant
		switch data, err = form.Decode(text); {
		case err != nil:
			return nil, usagef("--%s %w", variant, err)
		case len(data) == 0 && text != `""`:
			return nil, usagef("--%s is empty: is a variable empty? For no bytes, write --%s ''", variant, name)
		case form == byteform.Base64 && strings.TrimSpace(text) == "null":
			return nil, usagef("--%s is null, as jq prints a missing field: -o json has base64 only for bytes that are not "+
				"UTF-8, and else a string for --%s", variant, variantOf(name, byteform.Escaped))
		}
	}
	return data, nil
}

// encodedHeaders returns the headers of the variants of --header.
func encodedHeaders(cmd *cobra.Command) (headers []records.Header, _ error) {
	for _, form := range byteform.Encoded {
		variant := variantOf("header", form)
		texts, _ := cmd.Flags().GetStringArray(variant) // fails only for an unknown flag
		for _, text := range texts {
			h, err := records.ParseEncodedHeader(text, form)
			if err != nil {
				return nil, usagef("--%s %w", variant, err)
			}
			headers = append(headers, h)
		}
	}
	return headers, nil
}

// warnOfShownBytes warns if the value of a flag is written as text, but looks like the bytes that vtop shows so.
func warnOfShownBytes(cmd *cobra.Command, flag, text string) {
	if other := byteform.Guess(text); other.Likely {
		warnf(cmd, "--%s is written as the text that it is; for the bytes %s, use --%s", flag, byteform.Show(other.Bytes),
			variantOf(flag, other.Form))
	}
}
