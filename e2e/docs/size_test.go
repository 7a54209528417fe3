package docs

import (
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	// manualWordsMax limits all pages together, so that moving text to another page gains nothing.
	manualWordsMax = 120_000
	// rowWordsMax keeps paragraphs out of tables, whose lines have no limit of width.
	rowWordsMax = 50
)

// TestManualKeepsItsSize counts words as wc -w does. Only the changelog has no budget.
func TestManualKeepsItsSize(t *testing.T) {
	const table = "testdata/budgets.txt"
	budgets := readBudgets(t, table)
	total := 0
	for _, page := range docPages(t) {
		name := strings.TrimPrefix(page, "../../")
		if name == "CHANGELOG.md" {
			continue
		}
		text, err := os.ReadFile(page)
		require.NoError(t, err)
		words := len(strings.Fields(string(text)))
		total += words
		if words > budgets[name] {
			t.Errorf("%s has %d words, and a budget of %d in %s", name, words, budgets[name], table)
		}
		delete(budgets, name)
		for line := range strings.Lines(string(text)) {
			if strings.HasPrefix(line, "|") && len(strings.Fields(line)) > rowWordsMax {
				t.Errorf("%s: this row has more than %d words: %s", name, rowWordsMax, line)
			}
		}
	}
	require.Empty(t, budgets, "%s names pages that do not exist", table)
	require.LessOrEqual(t, total, manualWordsMax)
}

func readBudgets(t *testing.T, file string) map[string]int {
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	budgets := map[string]int{}
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		if len(fields) == 0 || fields[0] == "#" {
			continue
		}
		require.Len(t, fields, 2, line)
		budgets[fields[1]], err = strconv.Atoi(fields[0])
		require.NoError(t, err)
	}
	return budgets
}

// TestIndexLinksToEveryPage keeps each page one step away from a reader's question.
func TestIndexLinksToEveryPage(t *testing.T) {
	index, err := os.ReadFile("../../docs/README.md")
	require.NoError(t, err)
	for _, page := range docPages(t) {
		if name, ok := strings.CutPrefix(page, "../../docs/"); ok && name != "README.md" {
			require.Contains(t, string(index), "]("+name, "the index lacks a link")
		}
	}
}
