// Package doccheck tests the Markdown pages of the repository. Run it with "make docs". It checks that:
//
//   - each Go block compiles, and each relative link resolves;
//   - the blocks that handle a failure work under that failure: tests run copies of them, see copies_test.go;
//   - each page and heading that a Go comment names exists;
//   - each test that a page names exists, and each guarantee names a test;
//   - each exported error and each usual error code has a row in troubleshooting.md;
//   - no page, comment or example calls the constructor New.
//
// It is a module of its own, because the blocks also use the nested modules and other libraries.
//
// A block is a whole file, or declarations, or statements. Declarations and statements have no imports, and may use the
// packages and variables of assumed.go and the standard library. A line with only "..." stands for omitted code. An
// undeclared name in lower case, such as handle, stands for the reader's own code. To use a field or a method of such a
// name, declare it in assumed.go.
package doccheck
