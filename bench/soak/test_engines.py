"""The long form of the engines' conformance tests."""
import pytest
from _cluster import BUILD
from soak.commands import output_of


@pytest.mark.soak("conformance", packages="", build="test_engine_mem test_engine_rocks")
def test_conformance() -> None:
    """10,000 random sequences with crashes leave each engine in a state that it may have."""
    for program in (f"{BUILD}/test_engine_mem", f"{BUILD}/test_engine_rocks"):
        assert "conformance" in output_of(program, "--gtest_list_tests").lower()
        output_of(program, "--gtest_filter=*onformance*", CONFORMANCE_SEQUENCES=10_000)
    print("figure: 10000 sequences on engine/mem and on engine/rocks, none outside the contract")
