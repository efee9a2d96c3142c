// Package wording has the tests that keep the manual and the help texts in standard technical English. They match a
// list of paraphrases for which the field has a standard term. They do not check grammar or meaning.
// Further tests check that the pages which messages name exist, and that the index lists every page.
//
// Code in Markdown is not checked, so a page may quote any name or message. To keep a phrase elsewhere, put a comment
// with the text "wording:allow" on its line.
package wording
