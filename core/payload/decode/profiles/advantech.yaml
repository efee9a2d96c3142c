# Advantech ADAM-6000 and WISE-4000. An analog input whose status is 0 is disabled, and its value is a placeholder.
mappings:
  - name: advantech
    match: {filter: Advantech/+/data, has: ai_st1}
    jq: '. as $all | with_entries(select($all[.key | sub("^ai"; "ai_st")] != 0 or (.key | test("^ai[0-9]") | not)))'
