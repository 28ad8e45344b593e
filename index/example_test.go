package index

import "fmt"

func ExampleFold() {
	fmt.Println(Fold("O’Brien-SMYTHE"), "|", Fold("ATTSÖN"))
	// Output: obrien smythe | attson
}

func ExamplePhoneticCodes() {
	fmt.Println(PhoneticCodes("Smith"), PhoneticCodes("Smythe"))
	// Output: [sm0 xmt s530] [sm0 xmt s530]
}
