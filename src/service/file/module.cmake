module(COLD DEPS base wire port facet/file facet/chunk service/cluster service/fragment
            core/catalogue)
