//! Keys and values whose type the user has chosen.

use super::{batch, rows, run_within};
use crate::{Bounds, Deserializers};
use klamm_registry_client::Scalar::{Double, Hex, Int16, Int64};

#[tokio::test]
async fn a_chosen_number_is_a_number() {
    for (scalar, texts, sql, expected) in [
        (
            Int64,
            ["9", "4294967296", "-1"],
            "select max(key), sum(value) from t where key > 0",
            "4294967296|4294967305",
        ),
        (Int16, ["9", "10", "-1"], "select a.key from t a join t b on a.key = b.value order by 1", "-1 9 10"),
        (
            Double,
            ["3", "NaN", "inf"],
            "select min(key) / 2, count(key), count(value), sum(value > 9) from t",
            "1.5|2|2|1",
        ),
        (Hex, ["0010", "10", "1e01"], "select key, value_text from t where key = '0010'", "0010|0010"),
    ] {
        let stored = texts.map(|text| scalar.read(text).expect(text));
        let batches =
            vec![("t", 0, batch(&stored.each_ref().map(|bytes| (0, Some(&**bytes), Some(&**bytes)))))];
        let deserializers =
            Deserializers([vec![(None, Hex), (Some("t".to_owned()), scalar)], vec![(None, scalar)]]);
        let table = run_within(sql, batches, Bounds { deserializers, ..Bounds::default() }).await.expect(sql);
        assert_eq!((&*rows(&table).join(" "), table.inputs[0].warnings()), (expected, vec![]), "{sql}");
    }
}

#[tokio::test]
async fn a_choice_that_does_not_fit_is_reported() {
    let deserializers = Deserializers([vec![(Some("t".to_owned()), Int64)], vec![]]);
    assert!(deserializers.check(|topic| topic == "u").is_err());
    let batches = vec![("t", 0, batch(&[(0, Some(&7_i32.to_be_bytes()), None)]))];
    let bounds = Bounds { deserializers, ..Bounds::default() };
    let table = run_within("select count(key) from t", batches, bounds).await.expect("a result");
    assert_eq!((&*rows(&table)[0], table.inputs[0].undecoded), ("0", 1));
}
