package recordfile_test

import (
	"errors"
	"strings"
	"testing"

	"cartwheel/internal/tools/recordfile"
)

func TestIncompleteInputsGiveTheirRecordsFirst(t *testing.T) {
	const (
		record   = `{"key":"a","value":1}` + "\n"
		failure  = `{"error":"the node is down"}` + "\n"
		scan     = `{"Items":[` + dynamoItem + `]`
		nextPage = `,"LastEvaluatedKey":{"id":{"S":"a"}}}`
		stubRow  = `{"id":"a","doc":{"_id":"a","_attachments":{"f":{"stub": true}}}}`
	)
	plain := recordfile.Options{}
	firstPage := etcdResponse(etcdEntry, `"more":true,"count":2`)

	for _, tc := range []struct {
		opts    recordfile.Options
		in      string
		records int
		want    string // part of the error; empty if the input is complete
	}{
		{plain, record + failure, 1, `line 2 says that the export has failed with the error "the node is down"`},
		{plain, failure, 0, "line 1 says"},
		{plain, record + failure + record, 2, "line 2 says"},
		{recordfile.Options{Key: "key", Columns: true}, record + failure, 1, "line 2 says"},
		{recordfile.Options{Key: "error"}, failure, 1, ""},
		{plain, `{"key":"a","value":` + strings.TrimSpace(failure) + "}", 1, ""},
		{plain, "[" + record, 1, "array is not closed"},
		{plain, "[" + record + `,{"key"`, 1, "object 2 (line 2) is not closed"},
		{fromDynamo, scan, 1, "response is not closed"},
		{fromDynamo, scan + nextPage, 1, "ends with LastEvaluatedKey"},
		{fromDynamo, scan + `,"NextToken":"x"}`, 1, "ends with NextToken"},
		{fromDynamo, scan + nextPage + scan + `,"NextToken":null}`, 2, ""},
		{fromCouch, `{"total_rows":2,"rows":[` + couchRow + "]}", 1, "only 1 of the database's 2 rows"},
		{fromCouch, `{"rows":[` + stubRow + "]}", 1, "attachments of 1"},
		{fromCouch, stubRow, 1, "attachments of 1"},
		{fromEtcd, firstPage, 1, `"more":true`},
		{fromEtcd, firstPage + "{" + etcdHeader + "}", 1, "do not add up"},
		{fromEtcd, firstPage + etcdResponse(etcdEntry, `"count":1`), 2, ""},
		{fromEtcd, etcdResponse(etcdEntry, `"count":3`) + etcdResponse(etcdEntry, `"count":1`), 2, "only 2 of the 4 keys"},
	} {
		found, recordErrs, _, err := readAll(strings.NewReader(tc.in), tc.opts)
		if len(found) != tc.records || recordErrs != nil {
			t.Errorf("%s: %d records, %q", tc.in, len(found), recordErrs)
		}

		isReported := errors.Is(err, recordfile.ErrIncomplete) && strings.Contains(err.Error(), tc.want)
		if tc.want == "" && err != nil || tc.want != "" && !isReported {
			t.Errorf("%s: got %v, want %q", tc.in, err, tc.want)
		}
	}
}
