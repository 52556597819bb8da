//! The releases of the till, as edits of its source.

/// The id of the reminder whose timer aborts the process, until that is corrected.
pub(super) const FATAL_REMINDER: u64 = 666;

/// A text of the source, and its replacement. No edit adds a line, so that the compiler can reuse most of its work.
type Edit = (&'static str, &'static str);

/// Each release is an edit of the previous one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Release {
    First,
    NewFee,
    NewTimer,
    NewParameter,
    NewField,
    RemovedHandler,
    CorrectedPanic,
    HigherFee,
    MovedField,
}

impl Release {
    pub(super) const ALL: [Self; 9] = [
        Self::First,
        Self::NewFee,
        Self::NewTimer,
        Self::NewParameter,
        Self::NewField,
        Self::RemovedHandler,
        Self::CorrectedPanic,
        Self::HigherFee,
        Self::MovedField,
    ];

    pub(super) fn source(self) -> String {
        let is_included = |release: &Self| *release <= self;
        let edits = Self::ALL.into_iter().filter(is_included).flat_map(Self::edits);
        edits.fold(include_str!("program.rs").to_owned(), |source, (old, new)| {
            assert!(source.contains(old), "{self:?} edits {old:?}, which the source lacks");
            source.replace(old, new)
        })
    }

    fn edits(self) -> &'static [Edit] {
        match self {
            Self::First => &[],
            Self::NewFee => &[("FEE: u64 = 0", "FEE: u64 = 1")],
            Self::NewTimer => NEW_TIMER,
            Self::NewParameter => &[
                (
                    "fn pay(&mut self, id: u64,",
                    r#"fn pay(&mut self, id: u64, #[serde(default, rename = "tip")] tip: u64,"#,
                ),
                ("PRICE - FEE", "PRICE - FEE + tip"),
                ("once.pay(number)", "once.pay(number, 0)"),
                ("// ACTIONS", r#""pay-and-tip" => json!(once.pay(number, 50).await?), // ACTIONS"#),
            ],
            Self::NewField => &[
                ("// FIELDS", "#[serde(default)] fees: u64, // FIELDS"),
                ("self.balance += amount;", "self.balance += amount; self.fees += FEE;"),
                ("// HANDLERS", "fn fees(&self) -> u64 { self.fees } // HANDLERS"),
                ("// ACTIONS", r#""fees" => json!(raft.fees().await?), // ACTIONS"#),
            ],
            Self::RemovedHandler => {
                &[("fn open_drawer(&mut self) {}", ""), (r#""open-drawer" => json!(once.open_drawer().await?),"#, "")]
            }
            Self::CorrectedPanic => {
                &[("PRICE / parts", "PRICE / parts.max(1)"), ("if id == 666 { std::process::abort() }", "")]
            }
            Self::HigherFee => &[("FEE: u64 = 1", "FEE: u64 = 2")],
            Self::MovedField => &[
                ("    balance: u64,", "    #[serde(default)] account: Account,"),
                ("self.balance", "self.account.balance"),
                (
                    "const PRICE",
                    "#[derive(Clone, Default, serde::Serialize, serde::Deserialize)] struct Account { balance: u64 } const PRICE",
                ),
            ],
        }
    }
}

const NEW_TIMER: &[Edit] = &[
    ("// FIELDS", "#[serde(default)] timers: Timers<till::Ring>, #[serde(default)] rung: Vec<u64>, // FIELDS"),
    (
        "// HANDLERS",
        "fn remind(&mut self, id: u64, ctx: &mut ApplyContext<'_>) { \
             self.timers.set(till::Ring { id }, Duration::from_millis(300), ctx) \
         } \
         fn ring(&mut self, id: u64) { if id == 666 { std::process::abort() } self.rung.push(id) } \
         fn rung(&self) -> Vec<u64> { self.rung.clone() } \
         // HANDLERS",
    ),
    ("// ACTIONS", r#""remind" => json!(once.remind(number).await?), "rung" => json!(raft.rung().await?), // ACTIONS"#),
];
