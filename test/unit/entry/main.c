/*-------------------------------------------------------------------------
 *
 * main.c
 *		Runs the tests of the plain C part of src/entry.
 *
 *-------------------------------------------------------------------------
 */
#include "payload.h"

int
main(void)
{
	test_wsread();
	test_certify();
	test_held();
	return report_cases();
}
