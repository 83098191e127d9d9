package view

// Small transactions make each test with more than a few rows divide its steps.
func init() { transactionRecords = 10 }
