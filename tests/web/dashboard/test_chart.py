from urlshortener.web.dashboard.chart import area, bars, label_positions, line, round_up, ticks


def test_the_height_of_a_bar_is_proportional_to_its_count() -> None:
    assert bars([1, 0, 2], 2) == "M0.075 100v-50h0.85v50zM2.075 100v-100h0.85v100z"


def test_a_single_click_has_a_visible_bar_next_to_a_high_count() -> None:
    assert bars([1, 100_000], 100_000).startswith("M0.075 100v-2h")


def test_the_scale_consists_of_a_few_round_numbers() -> None:
    for count in (*range(2_000), 99_999, 10**9 + 1):
        top = round_up(count)
        assert count <= top <= max(2, 1.7 * count + 1)
        assert (ticks(top)[0], ticks(top)[-1]) == (top, 0) and 3 <= len(ticks(top)) <= 6
    assert list(ticks(120)) == [120, 90, 60, 30, 0]


def test_nothing_is_drawn_without_clicks() -> None:
    assert bars([0, 0], 0) == bars([], 0) == ""


def test_a_line_has_a_point_for_each_count() -> None:
    assert line([1, 0, 2], 2) == "M0.5 50L1.5 100L2.5 0h.001"
    assert line([1, 0, 2], 2, start=1) == "M1.5 100L2.5 0h.001"
    assert area([1, 2], 2) == "M0.5 50L1.5 0h.001V100H0.5z"
    assert line([1, 2], 2, start=1) == "M1.5 0h.001"
    assert line([], 2) == area([], 2) == ""


def test_labels_are_below_evenly_spaced_points() -> None:
    assert label_positions(2) == {0: 25, 1: 75}
    assert list(label_positions(7)) == list(range(7))
    assert list(label_positions(12)) == [1, 3, 5, 7, 9, 11]
    assert max(label_positions(90)) == 89
    assert list(label_positions(30)) == [4, 9, 14, 19, 24, 29]
    for count in range(2, 101):
        *others, last = label_positions(count).values()
        assert 1 <= len(others) <= 6 and min(others) > 3 and (last < 97 or last == 100)
